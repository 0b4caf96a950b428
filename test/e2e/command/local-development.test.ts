/** Tests starting a secured cluster repeatedly in the default directories, and resetting it. */
import assert from 'node:assert/strict';
import { spawnSync, type SpawnSyncReturns } from 'node:child_process';
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { readCredential } from '../../../src/client.ts';
import { skipWithout } from '../../peers/peer.ts';
import { freePort } from '../../support/ports.ts';
import { SpawnedProcess } from '../../support/spawned-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { E2E_TIMEOUT_MS, START } from '../support/node-process.ts';

const home = tempDir('local');
const env = { ...process.env, XDG_STATE_HOME: join(home, 'state'), XDG_CONFIG_HOME: home };

function funknode(...words: readonly string[]): SpawnSyncReturns<string> {
  return spawnSync(process.execPath, [START, ...words], { env, encoding: 'utf8' });
}

describe('a local secured cluster', { skip: skipWithout('script') }, () => {
  it('prints a join command at every start, keeps its credential path, and can be reset', async () => {
    const options = `--secure --cluster-name demo --interface 127.0.0.1 --management-endpoint :${await freePort()}`;
    /** Runs the node in a terminal, and returns the domain of the credential that programs would read. */
    const run = async (): Promise<string | undefined> => {
      const command = `exec "${process.execPath}" "${START}" ${options}`;
      const node = new SpawnedProcess('script', ['-qec', command, '/dev/null'], { name: 'demo', env });
      try {
        await node.waitUntil('the join command', () => /--token fnk1-/.exec(node.output)?.[0], E2E_TIMEOUT_MS);
        assert.match(funknode('local').stdout, /^demo: 1 of 1 nodes running/);
        assert.match(funknode('local', 'reset', 'demo', '--yes').stderr, /is running: stop process \d+/);
      } finally {
        const clusters = JSON.parse(funknode('local', '--json').stdout) as { pids: number[] }[];
        for (const pid of clusters.flatMap(({ pids }) => pids)) process.kill(pid, 'SIGTERM');
        await node.ended;
      }
      return readCredential(join(home, 'funkctl/demo.json')).domain;
    };
    const first = await run();
    assert.equal(await run(), first);
    rmSync(env.XDG_STATE_HOME, { recursive: true });
    assert.notEqual(await run(), first);

    assert.equal(funknode('local', 'reset', 'demo').status, 2);
    assert.match(funknode('local', 'reset', '..', '--yes').stderr, /no local cluster named/);
    assert.equal(funknode('local', 'reset', 'demo', '--yes').status, 0);
    assert.match(funknode('local').stdout, /no clusters/);
    assert.deepEqual(readdirSync(join(home, 'funkctl')), [`demo-${first}.json`]);
  });
});

describe('a JSON settings file', () => {
  const read = (text: string): SpawnSyncReturns<string> => {
    const file = join(home, 'node.json');
    writeFileSync(file, text);
    return funknode('config', '--interface', '127.0.0.1', '--config', file);
  };

  it('may write numbers with a fraction or an exponent', () => {
    const { stdout, stderr } = read('{"shard-weight": 1.5E+00, "shards": 20000.0, "tag": {"url": "a // b"}}');
    assert.match(stdout, /weight\W+1\.5\b/, stderr);
    assert.match(stdout, /shards\W+20000\b/);
    assert.equal(read('{"shards": 10.000}').status, 78);
  });

  it('gets an error that names the line of a comment', () => {
    for (const text of ['{\n// size\n"shards": 1}', '{\n"shards": 1 /* size */\n}'])
      assert.match(read(text).stderr, /node\.json:2: JSON does not allow comments/);
  });
});
