/** A cluster in which every count differs, so that a status or a scrape that reports the wrong one is detected. */
import type { LogIndex, Term } from '../../../src/model/ids.ts';
import type { NodeView } from '../../../src/model/node/node-view.ts';
import { type FakeMember, fakeShardMap, fakeView } from '../../fake-node-handle.ts';

const NON_VOTER = { raft: '', tags: { 'fn.role': 'non-voter' } } as const;

/** There are 7 voters, of which 2 have failed, and 1 learner. 9 members are alive, 3 have failed and 1 has left. */
const MEMBERS: readonly FakeMember[] = [
  { name: 'n1', tags: { 'ep.http': '10.0.0.1:7950' } },
  { name: 'n2', tags: { 'ep.metrics': '10.0.0.2:9100' } },
  { name: 'n3' },
  { name: 'n4' },
  { name: 'n5', tags: { 'fn.drained': '1' } },
  { name: 'n6', status: 'failed', tags: { 'ep.http': '10.0.0.6:7950', 'fn.drained': '1' } },
  { name: 'n7', status: 'failed' },
  { name: 'n8', raft: 'Staging' },
  { name: 'w1', ...NON_VOTER },
  { name: 'w2', ...NON_VOTER },
  { name: 'w3', ...NON_VOTER },
  { name: 'w4', ...NON_VOTER, status: 'failed' },
  { name: 'w5', ...NON_VOTER, status: 'left' },
];

/** The owners of the 100 shards. */
const OWNED: Readonly<Record<string, number>> = { n1: 31, n2: 23, n3: 19, n4: 16, n6: 11 };

/** Returns the view of one member. n1 is the leader. */
export function unevenView(id: string): NodeView {
  const ownerOf = Uint16Array.from(Object.values(OWNED).flatMap((count, owner) => new Array(count).fill(owner)));
  return {
    ...fakeView({ id, leader: 'n1', members: MEMBERS }),
    term: 12 as Term,
    commitIndex: 58 as LogIndex,
    appliedIndex: 57 as LogIndex,
    shardMap: { ...fakeShardMap(Object.keys(OWNED), 100, 40), ownerOf },
    pendingVersion: 56 as LogIndex,
    minVoters: 3,
    shrunkFrom: 8,
    timing: {
      leaseMs: 3_600,
      heartbeatMs: 120,
      electionMs: 1_100,
      clockDrift: 0.02,
      isAdaptive: true,
      cause: undefined,
      changedMs: 1_700_000_050_000,
    },
  };
}
