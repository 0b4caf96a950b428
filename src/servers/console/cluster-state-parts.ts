/** Pure functions that build the parts of the console's messages from a view. */
import type { MapPart, MemberPart, NodePart, SettingsPart } from './view/messages.ts';
import { formatEndpoint } from '../../model/endpoint.ts';
import type { MemberEntry } from '../../model/node/member-list.ts';
import type { MemberView, NodeView } from '../../model/node/node-view.ts';
import type { ShardMap } from '../../model/shards/shard-map.ts';
import type { ShardSettings } from '../../model/shards/shard-settings.ts';

/** Information about the node that is not part of the view. */
export interface NodeFacts {
  readonly version: string;
  readonly certificate: NodePart['certificate'];
}

export function nodePart(view: NodeView, { version, certificate }: NodeFacts): NodePart {
  const { waiting, restartPermit: permit } = view;
  return {
    id: view.id,
    version,
    cluster: view.clusterName,
    clusterId: view.clusterId ?? '',
    createdMs: view.clusterCreatedMs ?? 0,
    state: view.state,
    stateSince: Math.round(view.stateSince),
    role: view.role,
    term: view.term,
    leader: view.leader ?? '',
    holdsLease: view.holdsLease,
    isMoving: view.pendingVersion !== undefined,
    waiting: waiting === undefined ? null : { ...waiting, since: Math.round(waiting.since) },
    permit: permit === undefined ? null : { holder: permit.holder, node: permit.node },
    pauses: (view.pauses ?? []).map(({ holder, reason, endsAt }) => ({ holder, reason, endsAt: Math.round(endsAt) })),
    settings: view.shardSettings === undefined ? null : settingsPart(view.shardSettings),
    certificate,
  };
}

function settingsPart({ pins, nodeWeights, shardCosts, excluded, balance }: ShardSettings): SettingsPart {
  return {
    pins,
    weights: [...nodeWeights].map(([node, weight]) => ({ node, weight })),
    costs: shardCosts,
    excluded,
    ...(balance !== undefined && { balance }),
  };
}

export function memberPart({ gossip, ...entry }: MemberEntry): MemberPart {
  if (gossip === undefined) return { ...entry, address: '', tags: {} };
  return {
    ...entry,
    address: formatEndpoint(gossip.address),
    since: Math.round(gossip.knownSince),
    tags: Object.fromEntries(gossip.tags),
    ...(!gossip.tagsComplete && { tagsIncomplete: true }),
  };
}

/** Returns whether {@link memberPart} would produce the same result for both members. */
export function isSameMember(a: MemberEntry, b: MemberEntry): boolean {
  const isSameEntry = a.status === b.status && a.role === b.role && a.raft === b.raft && a.isRemoved === b.isRemoved;
  return isSameEntry && (a.gossip === b.gossip || (!!a.gossip && !!b.gossip && isSameInGossip(a.gossip, b.gossip)));
}

function isSameInGossip(a: MemberView, b: MemberView): boolean {
  return (
    a.tagsComplete === b.tagsComplete &&
    a.knownSince === b.knownSince &&
    a.address.host === b.address.host &&
    a.address.port === b.address.port &&
    hasSameTags(a.tags, b.tags)
  );
}

function hasSameTags(a: ReadonlyMap<string, string>, b: ReadonlyMap<string, string>): boolean {
  return a === b || (a.size === b.size && [...a].every(([name, value]) => b.get(name) === value));
}

export function mapPart(map: ShardMap): MapPart {
  const indexByEpoch = new Map<number, number>();
  const epochOf = Uint16Array.from(map.epochs, (epoch) => {
    const index = indexByEpoch.get(epoch) ?? indexByEpoch.size;
    indexByEpoch.set(epoch, index);
    return index;
  });
  return {
    version: map.version,
    shardCount: map.shardCount,
    nextShardCount: map.nextShardCount ?? 0,
    ...(map.shardHash !== undefined && { shardHash: map.shardHash }),
    owners: map.owners.map(({ node, workerId }) => ({ node, worker: workerId })),
    ownerOf: encodeColumn(map.ownerOf),
    epochs: [...indexByEpoch.keys()],
    epochOf: encodeColumn(epochOf),
    standbys: (map.standbys ?? []).map(encodeColumn),
  };
}

function encodeColumn(column: Uint16Array): string {
  const bytes = Buffer.alloc(column.length * 2);
  for (const [at, value] of column.entries()) bytes.writeUInt16LE(value, at * 2);
  return bytes.toString('base64');
}
