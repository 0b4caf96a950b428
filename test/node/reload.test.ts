/** Tests which changed settings a running node applies on reload, which need a restart, and which it rejects. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { type NodeConfig, type NodeOptions, resolveNodeConfig } from '../../src/config/node-config.ts';
import { Keyring } from '../../src/core/swim/swim.ts';
import { TagsTooLargeError } from '../../src/api/handle-errors.ts';
import { withProblems } from '../../src/model/node/reload-report.ts';
import { type ReloadDependencies, reloadNode } from '../../src/node/reload.ts';
import { tempDir } from '../support/temp-dir.ts';

const folder = tempDir('reload');
const keyringFile = join(folder, 'keys.json');
const [first, second] = [1, 2].map((byte) => Buffer.alloc(32, byte).toString('base64')) as [string, string];
const options: NodeOptions = { interface: '127.0.0.1', keyringFile, tag: { zone: 'a', old: 'x' } };

writeFileSync(keyringFile, JSON.stringify([first]));
const started = resolveNodeConfig(options);

class Running {
  readonly keyring = new Keyring([Buffer.alloc(32, 1)]);
  readonly tagChanges: [string, string | undefined][] = [];
  handlers = 0;
  refusesTags = false;

  /** Reloads a node that was started with `options`. */
  async reload(next: NodeConfig): ReturnType<typeof reloadNode> {
    const { keyring } = this;
    const loop = {
      cluster: { gossipKeys: keyring.keys },
      request: ({ keys }: { keys: Uint8Array[] }, answer: (outcome: object) => void) => {
        const reason = keyring.replace(keys);
        answer(reason === undefined ? { kind: 'done', count: 1 } : { kind: 'refused', reason });
      },
    } as unknown as ReloadDependencies['loop'];
    const handle = {
      setTags: async (tags: ReadonlyMap<string, string | undefined>): Promise<void> => {
        if (this.refusesTags) throw new TagsTooLargeError('the tags are too large');
        this.tagChanges.push(...tags);
      },
    };
    const onHandlers = (): void => {
      this.handlers += 1;
    };
    return await reloadNode({ handle, loop, secured: undefined, config: started, onHandlers }, started, next);
  }
}

describe('a reload', () => {
  it('applies tags, weight, log level, scripts and keys, and lists the settings that need a restart', async () => {
    writeFileSync(keyringFile, JSON.stringify([first]));
    const node = new Running();
    const changes = {
      tag: { zone: 'b' },
      shardWeight: 2,
      logLevel: 'debug',
      voters: 3,
      eventHandler: ['true'],
    } as const;
    const next = resolveNodeConfig({ ...options, ...changes });
    writeFileSync(keyringFile, JSON.stringify([second, first]));
    const { report, given } = await node.reload(next);
    assert.deepEqual(report, {
      changed: [
        'tag zone=b',
        'tag old removed',
        'shard-weight 2',
        'event-handler',
        'log-level debug',
        `gossip keys (2 in ${keyringFile})`,
      ],
      needsRestart: ['voters'],
      refused: [],
    });
    assert.deepEqual(Object.fromEntries(node.tagChanges), { zone: 'b', old: undefined, 'fn.weight': '2' });
    assert.equal(node.handlers, 1);
    assert.deepEqual(
      [...node.keyring.keys].map((key) => key[0]),
      [2, 1],
    );
    // Until it restarts, the node uses the old value and reports it on every reload.
    assert.equal(given.voters, 5);
    assert.equal(given.logLevel, 'debug');
  });

  it('keeps the old value of a rejected setting, and applies the rest', async () => {
    writeFileSync(keyringFile, JSON.stringify([first]));
    const node = new Running();
    node.refusesTags = true;
    const config = resolveNodeConfig({ ...options, tag: { zone: 'b' }, logLevel: 'warn' });
    writeFileSync(keyringFile, '[]');
    const { report, given } = await node.reload(config);
    assert.deepEqual(report.changed, ['log-level warn']);
    assert.match(report.refused.join('\n'), /^tag: the tags are too large\nkeyring-file: .* contains no keys/);
    assert.equal(given.tags.get('zone'), 'a');
  });

  it('returns empty lists when nothing has changed', async () => {
    writeFileSync(keyringFile, JSON.stringify([first]));
    const { report } = await new Running().reload(resolveNodeConfig(options));
    assert.deepEqual(report, { changed: [], needsRestart: [], refused: [] });
  });

  it('reports an invalid file once even if both the settings and the node read it, and notes that no setting was applied', () => {
    const report = {
      changed: [],
      needsRestart: [],
      refused: ['keyring-file: k.json is not JSON', 'cert-file: no key'],
    };
    assert.deepEqual(withProblems(report, ['n.yaml:1:1: keyring-file: k.json is not JSON']).refused, [
      'n.yaml:1:1: keyring-file: k.json is not JSON',
      'all other changes (none are applied until every setting is valid)',
      'cert-file: no key',
    ]);
    assert.deepEqual(withProblems(report, []), report);
  });
});
