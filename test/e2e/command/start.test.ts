/**
 * Tests `npm start` from a terminal and from a script, covering the first and second start with one node and with
 * three.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { connectManagement } from '../../../src/client.ts';
import { skipWithout } from '../../peers/peer.ts';
import { SpawnedProcess } from '../../support/spawned-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { ROOT } from '../../tools/source-tree.ts';
import { freshClusterName } from '../support/node-process.ts';

/**
 * Skips the build that `npm start` normally runs first. This test runs from that build, and rebuilding it would disrupt
 * the other tests.
 */
const NPM_START: readonly string[] = ['start', '--ignore-scripts', '--silent', '--'];
const OUTPUT_TIMEOUT_MS = 90_000;
const CTRL_C = '\u0003';

const state = tempDir('start');
const started: NpmStart[] = [];

interface Identity {
  readonly id: string;
  readonly dataDir: string;
  readonly clusterId: string;
}

interface Started {
  readonly id: string;
  readonly dataDir: string;
  readonly endpoints: Readonly<Record<string, string>>;
}

function everything(): string {
  return started.map(({ output }) => output).join('\n');
}

/** An `npm start` process in its own process group, as if it ran in a separate terminal. */
class NpmStart extends SpawnedProcess {
  constructor(command: string, args: readonly string[], folder = state) {
    const env = { ...process.env, XDG_STATE_HOME: folder, NO_COLOR: '1' };
    super(command, args, { cwd: ROOT, env, detached: true, stdin: 'pipe' });
    started.push(this);
  }

  static piped(cluster: string, folder?: string): NpmStart {
    return new NpmStart('npm', [...NPM_START, '--log-format', 'json', '--cluster-name', cluster], folder);
  }

  /** Resolves with the match when the output matches the pattern. */
  says(pattern: RegExp): Promise<RegExpExecArray> {
    return this.waitUntil(String(pattern), () => pattern.exec(this.output) ?? undefined, OUTPUT_TIMEOUT_MS).catch(
      (error: Error) => assert.fail(`${error.message}\n\nThe output of all processes:\n${everything()}`),
    );
  }

  /** Simulates Ctrl-C in a terminal, which sends SIGINT to every process in the foreground group. */
  interrupt(): void {
    this.signalGroup('SIGINT');
  }

  async stopGracefully(): Promise<void> {
    this.interrupt();
    assert.deepEqual(await this.ended, { code: 0, signal: null }, this.output);
    assert.match(this.output, /left gracefully/);
  }

  async identity(): Promise<Identity> {
    await this.says(/"to":"Operational"/);
    const line = await this.says(/^\{.*"event":"started".*$/m);
    const { id, dataDir, endpoints } = JSON.parse(line[0]) as Started;
    using client = await connectManagement(String(endpoints['ep.clusterfunk.management']), {
      connectTimeoutMs: 60_000,
    });
    const { status } = await client.status();
    return { id, dataDir, clusterId: status.clusterId };
  }
}

describe('npm start', () => {
  after(async () => {
    for (const each of started) each.kill();
    await Promise.all(started.map(({ ended }) => ended));
  });

  it('becomes Operational, exits with 0 when the process group is interrupted, and restarts as the same node', async (t) => {
    const cluster = freshClusterName();
    const begunAt = performance.now();
    const first = NpmStart.piped(cluster);
    const identity = await first.identity();
    t.diagnostic(`npm start to Operational: ${Math.round(performance.now() - begunAt)} ms`);
    assert.equal(identity.dataDir, join(state, 'funknode', cluster, '1'));
    await first.stopGracefully();
    const second = NpmStart.piped(cluster);
    assert.deepEqual(await second.identity(), identity);
    assert.doesNotMatch(second.output, /clusterFounded/);
    await second.stopGracefully();
  });

  it('explains that options belong after two dashes', async () => {
    const mistaken = new NpmStart('npm', [...NPM_START.slice(0, -1), '--cluster-name', 'shop']);
    await mistaken.says(/npm did not pass on --cluster-name; .*npm start -- --cluster-name/);
    assert.equal((await mistaken.ended).code, 2);
  });

  it('restores the same three nodes and cluster when it is run three times again after all have stopped', async () => {
    const cluster = freshClusterName();
    const identities = async (nodes: readonly NpmStart[]): Promise<string[]> => {
      for (const node of nodes) await node.says(/3334,?.*\(10000 shards\)[\s\S]*"to":"Operational"/);
      const all = await Promise.all(nodes.map((node) => node.identity()));
      assert.equal(new Set(all.map(({ clusterId }) => clusterId)).size, 1);
      return all.map(({ id, dataDir, clusterId }) => `${clusterId} ${id} ${dataDir}`).sort();
    };
    const three = (): NpmStart[] => [1, 2, 3].map(() => NpmStart.piped(cluster));
    const before = three();
    const ids = await identities(before);
    assert.deepEqual(ids.map((line) => line.split('/').at(-1)).sort(), ['1', '2', '3']);
    await Promise.all(before.map((node) => node.stopGracefully()));
    const after = three();
    assert.deepEqual(await identities(after), ids);
    // This time, stop the nodes one at a time. The remaining nodes continue, until the last one runs alone.
    for (const node of after) await node.stopGracefully();
    const alone = NpmStart.piped(cluster);
    const { clusterId, id } = await alone.identity();
    assert.ok(ids.some((line) => line.startsWith(`${clusterId} ${id} `)));
    await alone.stopGracefully();
  });

  for (const signal of ['SIGKILL', 'SIGINT'] as const)
    it(`recovers the cluster with one node after ${signal} is sent to all three at the same time`, async () => {
      const cluster = freshClusterName();
      const three = [1, 2, 3].map(() => NpmStart.piped(cluster));
      for (const node of three) await node.says(/"msg":"voters \w+ \w+ \w+"/);
      const { clusterId } = await (three[0] as NpmStart).identity();
      for (const each of three) each.signalGroup(signal);
      await Promise.all(three.map(({ ended }) => ended));
      const alone = NpmStart.piped(cluster);
      assert.equal((await alone.identity()).clusterId, clusterId);
      await alone.stopGracefully();
    });

  it('prints a banner on a terminal, and leaves on Ctrl-C', { skip: skipWithout('script') }, async () => {
    const words = ['npm', ...NPM_START, '--cluster-name', freshClusterName()];
    const terminal = new NpmStart('script', [
      '--quiet',
      '--return',
      '--command',
      `exec ${words.join(' ')}`,
      '/dev/null',
    ]);
    await terminal.says(/state Operational/);
    assert.match(terminal.output, /^funknode \d+\.\d+\.\d+/m);
    for (const name of ['node', 'cluster', 'interface', 'gossip', 'raft', 'management', 'liveness', 'data', 'try'])
      assert.match(terminal.output, new RegExp(`^ {2}${name} `, 'm'));
    terminal.write(CTRL_C);
    assert.deepEqual(await terminal.ended, { code: 0, signal: null }, terminal.output);
    assert.match(terminal.output, /stopped: left gracefully/);
  });
});
