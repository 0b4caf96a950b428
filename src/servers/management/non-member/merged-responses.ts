/** Pure functions that complete a non-member's responses with the cluster's state, as another node has reported it. */
import type { GetStatusResponse__Output } from '../../../gen/funk/v1/GetStatusResponse.ts';
import type { ListMembersResponse__Output } from '../../../gen/funk/v1/ListMembersResponse.ts';
import type { GetStatusResponse__Output as ManagepbStatus } from '../../../gen/managepb/GetStatusResponse.ts';

/** `theirs` is an error if no other node has responded. */
export type Merge<Response> = (own: Response, theirs: Response | Error) => Response;

/** The fields of a status that describe the cluster rather than the node. */
const CLUSTER_FIELDS = [
  'createdMs',
  'term',
  'leaderId',
  'voterCount',
  'learnerCount',
  'votersDown',
  'minVoters',
  'shrunkFrom',
  'mapVersion',
  'pendingVersion',
  'shardCount',
  'restartPermit',
  'pauses',
  'timing',
  'features',
  'authorityPhase',
  'authorityWaitingFor',
  'problems',
] as const;

const mergeStatus: Merge<GetStatusResponse__Output> = (own, theirs) => {
  if (own.status === null) return own;
  if (theirs instanceof Error)
    return { ...own, status: { ...own.status, problems: [theirs.message, ...own.status.problems] } };
  const { status } = theirs;
  if (status === null) return own;
  const cluster = Object.fromEntries(CLUSTER_FIELDS.map((field) => [field, status[field]]));
  return { ...own, status: { ...own.status, ...cluster, waiting: status.leaderId === '' ? status.waiting : null } };
};

const mergeMembers: Merge<ListMembersResponse__Output> = (own, theirs) => {
  if (theirs instanceof Error) return own;
  const reported = new Map(theirs.members.map((member) => [member.name, member]));
  const gossiped = own.members.map((member) => {
    const { role, raftState } = reported.get(member.name) ?? member;
    return { ...member, role, raftState };
  });
  const names = new Set(own.members.map(({ name }) => name));
  const onlyInRaft = theirs.members.filter(({ name, raftState }) => raftState !== '' && !names.has(name));
  const members = [...gossiped, ...onlyInRaft].sort((a, b) => (a.name < b.name ? -1 : 1));
  return { ...own, leaderId: theirs.leaderId, members };
};

const mergeManagepbStatus: Merge<ManagepbStatus> = (own, theirs) => {
  if (own.error !== null || theirs instanceof Error) return own;
  const { created, leaderNodeId, raftNodeCount, shardCount, shardWeight } = theirs;
  return { ...own, created, leaderNodeId, raftNodeCount, shardCount, shardWeight };
};

export const MERGES: ReadonlyMap<string, Merge<unknown>> = new Map([
  ['funk.v1.Node/GetStatus', mergeStatus as Merge<unknown>],
  ['funk.v1.Node/ListMembers', mergeMembers as Merge<unknown>],
  ['managepb.ClusterManagement/GetStatus', mergeManagepbStatus as Merge<unknown>],
]);
