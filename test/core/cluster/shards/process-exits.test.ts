/** Tests whose announced exit can make a voter campaign (ownership.md O-45). */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { ClusterEffect } from '../../../../src/core/cluster/messages.ts';
import { ProcessExits } from '../../../../src/core/cluster/shards/process-exits.ts';
import type { Boot, MemberId, NodeId, Term } from '../../../../src/model/ids.ts';
import { fakeContext } from '../fake-context.ts';

const memberOf = (node: string): MemberId => `${node}@0000000000000000` as MemberId;

/** Returns true if n2, which follows n1 in term 7, campaigns after `node` has named it its successor and has ended. */
function campaignsAfter(node: string, term: number): boolean {
  let hasCampaigned = false;
  const step = (): void => {
    hasCampaigned = true;
  };
  const replica = { raft: { term: 7 as Term }, raftLeader: memberOf('n1'), step };
  const context = fakeContext({ ownMember: { self: memberOf('n2'), replica }, peers: { memberIdOf: memberOf } });
  const exits = new ProcessExits(context, { boot: 1 as Boot, step: () => undefined });
  const effects: ClusterEffect[] = [];
  const succession = { term: term as Term, to: 'n2' as NodeId };
  exits.onAnnounced({ kind: 'exit', node: node as NodeId, boot: 2 as Boot, connections: [], succession }, 0, effects);
  const [watch] = effects;
  assert.equal(watch?.kind, 'watchExit');
  exits.onWatched({ kind: 'exitWatched', exit: watch.exit, hasEnded: true }, 0, effects);
  return hasCampaigned;
}

it('only the current leader can name a successor, and only for the current term', () => {
  assert.deepEqual(
    [campaignsAfter('n1', 7), campaignsAfter('n3', 7), campaignsAfter('n3', 8), campaignsAfter('n1', 8)],
    [true, false, false, false],
  );
});
