/** Real nodes mark a drained member, and every node reports the cause of each shard move. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { until } from '../../support/until.ts';
import { freshClusterName, type LogLine, type NodeProcess, E2E_TIMEOUT_MS, Scratch } from '../support/node-process.ts';
import { adminEnvironment, funkctlAsAdmin, securedStart } from '../support/secured-start.ts';

interface HistoryEvent {
  readonly atMs: number;
  readonly kind: string;
  readonly what: string;
  readonly nodeId: string;
  readonly text: string;
}

/**
 * Returns the `elected` events in a restarted node's history that are not a change of leader. A busy machine can cause
 * a real election, which the node either wins or observes after it has known another leader or lost one.
 */
function findRepeatedElections(events: readonly HistoryEvent[], self: string): readonly HistoryEvent[] {
  const leaderEvents = events.filter(({ kind }) => kind === 'leader');
  return leaderEvents.filter(({ what, nodeId }, at) => {
    if (what !== 'elected') return false;
    const previous = leaderEvents[at - 1];
    return previous === undefined ? nodeId !== self : previous.what !== 'lost' && previous.nodeId === nodeId;
  });
}

async function exercise(isSecured: boolean): Promise<void> {
  await using scratch = new Scratch();
  const cluster = freshClusterName();
  // Long timeouts keep a busy machine from causing elections and moves of its own.
  const common = ['--lease', '6s', '--raft-profile', 'steady', '--flap-hold', '0s'];
  const first = [...common, '--bootstrap', ...(isSecured ? ['--secure'] : [])];
  const n1 = scratch.start({ id: 'n1', cluster, args: first, env: adminEnvironment(scratch) });
  await n1.waitForState('Operational');
  const token = isSecured ? ['--token', (await securedStart(scratch, n1)).token] : [];
  const args = [...common, '--join', await n1.endpoint('ep.serf'), ...token];
  const n2 = scratch.start({ id: 'n2', cluster, args });
  let n3 = scratch.start({ id: 'n3', cluster, args });
  await Promise.all([n1, n2, n3].map((node) => node.operationalUnder({ owners: 3 })));

  const funkctl = async (node: NodeProcess, ...words: readonly string[]): Promise<string> => {
    let output = '';
    await until(`funkctl ${words.join(' ')}`, async () => {
      const { code, out, err } = await funkctlAsAdmin(scratch, node, ...words);
      if (/not in operational state/.test(err)) return err;
      assert.equal(code, 0, out + err);
      output = out;
      return true;
    });
    return output;
  };
  const history = async (node: NodeProcess): Promise<readonly HistoryEvent[]> =>
    JSON.parse(await funkctl(node, 'events', '--json')).events;
  const expectCause = async (cause: string, what: string, act: () => unknown): Promise<void> => {
    const leaderFrom = n1.lines.length;
    const followerFrom = n2.lines.length;
    const startedAt = Date.now();
    await act();
    for (const node of [n1, n2]) {
      const from = node === n1 ? leaderFrom : followerFrom;
      // A busy machine can cause further moves, which are ignored.
      const isExpected = ({ event, fields }: LogLine): boolean =>
        event === 'shardsMoved' && fields['cause'] === cause && fields['node'] === 'n3';
      await node.waitFor(cause, isExpected, E2E_TIMEOUT_MS, from);
      const moves = (await history(node)).filter(({ kind, atMs }) => kind === 'map' && atMs >= startedAt);
      assert.ok(
        moves.some((move) => move.what === what && move.nodeId === 'n3'),
        JSON.stringify(moves),
      );
    }
  };
  const restart = (): void => {
    n3 = scratch.start({ id: 'n3', cluster, args });
  };
  await until('three nodes vote', async () => JSON.parse(await funkctl(n2, 'status', '--json')).voterCount >= 3);

  await expectCause('drained', 'drain', () => funkctl(n1, 'drain', 'n3'));
  for (const command of ['members', 'nodes', 'top']) assert.match(await funkctl(n2, command), /n3 .*alive,drained/);
  assert.match(await funkctl(n3, 'nodes'), /n3 .*alive,drained/);
  assert.match(await funkctl(n2, 'status'), /^Drained: +n3$/m);
  const json = async (command: string) => JSON.parse(await funkctl(n2, command, '--json'));
  for (const list of [(await json('members')).members, (await json('nodes')).nodes, (await json('top')).facts.members])
    assert.deepEqual(
      list.map(({ isDrained }: { isDrained?: boolean }) => isDrained === true),
      [false, false, true],
    );
  assert.deepEqual((await json('status')).drainedNodes, ['n3']);
  assert.equal(JSON.parse(await funkctl(n3, 'status', '--json')).isDrained, true);
  await expectCause('undrained', 'joined', () => funkctl(n1, 'undrain', 'n3'));
  assert.doesNotMatch(await funkctl(n2, 'members'), /drained/);

  await expectCause('stopped', 'left', () => n3.signal('SIGTERM'));
  await n3.ended;
  const restartedAt = Date.now();
  await expectCause('restarted', 'joined', restart);
  await n3.operationalUnder({ owners: 3 });
  const sinceRestart = (await history(n3)).filter(({ atMs }) => atMs >= restartedAt);
  const repeated = sinceRestart.filter(
    ({ kind, what, nodeId }) => (what === 'joined' && nodeId !== 'n3') || (kind === 'map' && /drain|left/.test(what)),
  );
  assert.deepEqual([...repeated, ...findRepeatedElections(sinceRestart, 'n3')], []);

  await expectCause('failed', 'death', () => n3.signal('SIGKILL'));
  await expectCause('restarted', 'joined', restart);
  await expectCause('removed', 'left', () => funkctl(n1, 'node', 'rm', 'n3'));
  assert.match((await history(n2)).findLast(({ kind }) => kind === 'member')?.text ?? '', /n3 was removed/);
}

describe('drained nodes and the causes of shard moves', () => {
  it('are reported in a plain cluster', () => exercise(false));
  it('are reported in a secured cluster', () => exercise(true));
});
