/**
 * Tests the `funknode` program's startup, signal handling and response to invalid settings. Each test runs its own
 * cluster on the loopback interface.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { SpawnedProcess } from '../../support/spawned-process.ts';
import { tempDir } from '../../support/temp-dir.ts';

const MAIN = fileURLToPath(new URL('../../../cmd/funknode/main.js', import.meta.url));
const state = tempDir('program');
const started: Program[] = [];

class Program extends SpawnedProcess {
  constructor(...argv: string[]) {
    const env = { PATH: process.env['PATH'], XDG_STATE_HOME: state };
    super(process.execPath, [MAIN, '--interface', '127.0.0.1', ...argv], { env, detached: true });
    started.push(this);
  }

  /** Resolves when stderr matches `pattern`. Fails if the program exits or a minute passes first. */
  async says(pattern: RegExp): Promise<void> {
    await this.waitUntil(String(pattern), () => pattern.exec(this.err) ?? undefined, 60_000);
  }

  /** Waits for the program to exit and returns its exit code. */
  ends(): Promise<number | null> {
    return this.exitCode(40_000);
  }
}

function clusterName(what: string): string {
  return `${what}-${process.pid}`;
}

describe('funknode', { concurrency: true }, () => {
  after(() => {
    for (const program of started) program.kill();
  });

  it('prints a banner, becomes Operational, and leaves gracefully when npm forwards a Ctrl-C that it has already received', async () => {
    const node = new Program('--zeroconf', '--cluster-name', clusterName('sig'), '--log-format', 'text');
    await node.says(/state Operational/);
    const [banner = '', ...rest] = node.err.split('member ');
    // The other tests' nodes may have taken the default ports.
    assert.match(banner, /^(?:\S+ info: ports: .*\n)?funknode \d+\.\d+\.\d+\n {2}node /);
    for (const name of ['cluster', 'gossip', 'raft', 'management', 'data', 'try'])
      assert.ok(banner.includes(`  ${name} `), name);
    assert.ok(rest.length > 0);
    // Send the signal repeatedly, because npm may be slow to forward it. After a full second it would count as a second
    // Ctrl-C, which stops the node immediately.
    const press = (): void => node.signal('SIGINT');
    press();
    const again = setInterval(press, 1);
    setTimeout(() => clearInterval(again), 500);
    assert.equal(await node.ends(), 0);
    assert.match(node.err, /leaving the cluster;/);
    assert.match(node.err, /stopped: /);
  });

  it('stops gracefully on a single SIGTERM, even right after startup', async () => {
    const node = new Program('--zeroconf', '--in-memory', '--cluster-name', clusterName('now'));
    await node.says(/funknode \d/);
    node.signal('SIGTERM');
    assert.equal(await node.ends(), 0);
  });

  it('refuses to start without a way to find or create a cluster, and lists the four options', async () => {
    const node = new Program('--cluster-name', clusterName('lost'));
    assert.equal(await node.ends(), 78);
    for (const way of ['--zeroconf', '--join', '--bootstrap ', '--bootstrap-expect'])
      assert.ok(node.err.includes(way), way);
  });

  it('reports a requested port that is already in use', async () => {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    try {
      const words = [
        '--zeroconf',
        '--in-memory',
        '--cluster-name',
        clusterName('port'),
        '--management-endpoint',
        `:${port}`,
      ];
      const node = new Program(...words);
      assert.equal(await node.ends(), 78);
      assert.match(node.err, new RegExp(`management-endpoint.*${port}|${port}.*management-endpoint`));
    } finally {
      server.close();
    }
  });

  it('rejects a data directory that another node has locked', async () => {
    const words = ['--bootstrap', '--cluster-name', clusterName('lock'), '--data-dir', join(state, 'held')];
    const holder = new Program(...words);
    await holder.says(/state Operational/);
    const second = new Program(...words);
    assert.equal(await second.ends(), 78);
    assert.match(second.err, /held/);
    holder.signal('SIGTERM');
    assert.equal(await holder.ends(), 0);
  });

  it('writes one JSON object per line in the JSON log format', async () => {
    const node = new Program(
      '--zeroconf',
      '--in-memory',
      '--cluster-name',
      clusterName('json'),
      '--log-format',
      'json',
    );
    await node.says(/"to":"Operational"/);
    node.signal('SIGTERM');
    assert.equal(await node.ends(), 0);
    const lines = node.err
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as Record<string, unknown>);
    assert.ok(lines.every(({ level, time, msg }) => [level, time, msg].every((field) => typeof field === 'string')));
    assert.equal(lines.filter(({ event }) => event === 'started').length, 1);
  });
});
