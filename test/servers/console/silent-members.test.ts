/** Tests which members are probed for liveness, and when. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import type { NodeView } from '../../../src/model/node/node-view.ts';
import { SilentMembers } from '../../../src/servers/console/silent-members.ts';
import { fakeShardMap, fakeView } from '../../fake-node-handle.ts';

const before = fakeView({ id: 'n1', leader: 'n2' });
const after = fakeView({ id: 'n1', leader: 'n3' });

/** Returns the silent members after each view. The probes consume `answers` in order, starting with the probe of n3. */
async function silentAfter(views: readonly NodeView[], answers: boolean[]): Promise<string[]> {
  const silent = new SilentMembers(
    () => undefined,
    () => Promise.resolve(answers.shift() ?? assert.fail('one question too many')),
  );
  const found: string[] = [];
  for (const [at, view] of views.entries()) {
    silent.look(view, at * 2_000);
    await turn();
    found.push(silent.look(view, at * 2_000).join());
  }
  return found;
}

describe('members that may be down', () => {
  it('exclude a leader that has stepped down, which is probed once', async () => {
    assert.deepEqual(await silentAfter([before, before, after, after], [true, true]), ['', '', '', '']);
  });

  it('include a former leader until it responds again or gossip reports it as failed', async () => {
    assert.deepEqual(await silentAfter([before, after, after], [true, false, true]), ['', 'n2', '']);
    const known = { ...after, members: after.members.map((member) => ({ ...member, status: 'failed' as const })) };
    assert.deepEqual(await silentAfter([before, after, known], [true, false]), ['', 'n2', '']);
  });

  it('include a node that has lost its shards, even just before the page was opened', async () => {
    const bare = { ...before, shardMap: fakeShardMap(['n1', 'n2'], 10) };
    assert.deepEqual(await silentAfter([before, bare], [true, false]), ['', 'n3']);
    assert.deepEqual(await silentAfter([bare], [false]), ['n3']);
  });
});
