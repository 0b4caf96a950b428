/**
 * Pure functions that complete a non-member's responses with the cluster's state, as another node has reported it. A
 * new field in one of these responses does not compile until it is taken from that node, or listed as this node's own.
 */
import type { Complete } from '../../../base/complete.ts';
import type { GetStatusResponse__Output } from '../../../gen/funk/v1/GetStatusResponse.ts';
import type { ListMembersResponse__Output } from '../../../gen/funk/v1/ListMembersResponse.ts';
import type { Member__Output } from '../../../gen/funk/v1/Member.ts';
import type { Status__Output } from '../../../gen/funk/v1/Status.ts';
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

export type ClusterField = (typeof CLUSTER_FIELDS)[number];

/** The fields of a status that a non-member fills in itself, from its own state or from gossip. */
type OwnStatusField =
  | 'nodeId'
  | 'stamp'
  | 'boot'
  | 'kind'
  | 'clusterName'
  | 'clusterId'
  | 'stoppedClusterId'
  | 'state'
  | 'stateForMs'
  | 'role'
  | 'commitIndex'
  | 'appliedIndex'
  | 'memberCount'
  | 'shardsOwned'
  | 'holdsLease'
  | 'endpoints'
  | 'room'
  | 'ailment'
  | 'certificateEndsInMs'
  | 'certificateIsOverdue'
  | 'certificateLifetimeMs'
  | 'expiringCa'
  | 'securing'
  | 'version'
  | 'loopDelayMs'
  | 'nowMs'
  | 'isRemoved'
  | 'isDrained'
  | 'drainedNodes'
  | 'isBesideOriginal';

/** The fields of a member that a non-member knows from gossip. */
export type OwnMemberField =
  | 'name'
  | 'kind'
  | 'serfState'
  | 'address'
  | 'memberId'
  | 'ageMs'
  | 'heardMsAgo'
  | 'tags'
  | 'managementAddress'
  | 'tagsIncomplete'
  | 'isRemoved'
  | 'isDrained';

/** The fields of clusterfunk's status that a non-member fills in itself. */
type OwnManagepbField =
  'localNodeId' | 'serfNodeCount' | 'localRole' | 'localState' | 'clusterName' | 'error' | 'yourIp';

const mergeStatus: Merge<GetStatusResponse__Output> = (own, theirs) => {
  if (own.status === null) return own;
  if (theirs instanceof Error)
    return { ...own, status: { ...own.status, problems: [theirs.message, ...own.status.problems] } };
  const { status } = theirs;
  if (status === null) return own;
  const cluster = Object.fromEntries(CLUSTER_FIELDS.map((field) => [field, status[field]]));
  const reported: Complete<Status__Output, OwnStatusField> = {
    ...(cluster as Pick<Status__Output, ClusterField>),
    waiting: status.leaderId === '' ? status.waiting : null,
  };
  const merged: Complete<GetStatusResponse__Output, 'yourAddress'> = { status: { ...own.status, ...reported } };
  return { ...own, ...merged };
};

const mergeMembers: Merge<ListMembersResponse__Output> = (own, theirs) => {
  if (theirs instanceof Error) return own;
  const reported = new Map(theirs.members.map((member) => [member.name, member]));
  const gossiped = own.members.map((member) => {
    const { role, raftState } = reported.get(member.name) ?? member;
    const merged: Complete<Member__Output, OwnMemberField> = { role, raftState };
    return { ...member, ...merged };
  });
  const names = new Set(own.members.map(({ name }) => name));
  const onlyInRaft = theirs.members.filter(({ name, raftState }) => raftState !== '' && !names.has(name));
  const members = [...gossiped, ...onlyInRaft].sort((a, b) => (a.name < b.name ? -1 : 1));
  const merged: Complete<ListMembersResponse__Output, 'nodeId'> = { leaderId: theirs.leaderId, members };
  return { ...own, ...merged };
};

const mergeManagepbStatus: Merge<ManagepbStatus> = (own, theirs) => {
  if (own.error !== null || theirs instanceof Error) return own;
  const { created, leaderNodeId, raftNodeCount, shardCount, shardWeight } = theirs;
  const merged: Complete<ManagepbStatus, OwnManagepbField> = {
    created,
    leaderNodeId,
    raftNodeCount,
    shardCount,
    shardWeight,
  };
  return { ...own, ...merged };
};

export const MERGES: ReadonlyMap<string, Merge<unknown>> = new Map([
  ['funk.v1.Node/GetStatus', mergeStatus as Merge<unknown>],
  ['funk.v1.Node/ListMembers', mergeMembers as Merge<unknown>],
  ['managepb.ClusterManagement/GetStatus', mergeManagepbStatus as Merge<unknown>],
]);
