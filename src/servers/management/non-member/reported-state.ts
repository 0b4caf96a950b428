/** Converts the messages of another node's watch back into the parts of a view that a non-member lacks. */
import { DecodeError } from '../../../base/errors.ts';
import type { Member__Output } from '../../../gen/funk/v1/Member.ts';
import type { ShardMap__Output } from '../../../gen/funk/v1/ShardMap.ts';
import type { ShardRule__Output } from '../../../gen/funk/v1/ShardRule.ts';
import type { ShardSettings__Output } from '../../../gen/funk/v1/ShardSettings.ts';
import type { Status__Output } from '../../../gen/funk/v1/Status.ts';
import type { WatchResponse__Output } from '../../../gen/funk/v1/WatchResponse.ts';
import {
  type Boot,
  type DataId,
  isNodeId,
  type LogIndex,
  type MemberId,
  memberId,
  NO_INDEX,
  type NodeId,
  type Term,
} from '../../../model/ids.ts';
import { EMPTY_CONFIGURATION } from '../../../model/cluster/log.ts';
import { selectorId } from '../../../model/shards/node-selector.ts';
import type { MemberView, NodeView, Waiting } from '../../../model/node/node-view.ts';
import type { ShardHash } from '../../../model/shards/shard-hash.ts';
import type { ShardMap } from '../../../model/shards/shard-map.ts';
import type { ShardRule, ShardSettings } from '../../../model/shards/shard-settings.ts';
import type { TimingCause } from '../../../model/cluster/timing.ts';
import { decodeMap } from '../../../wire/sharding/map-image.ts';
import type { ClusterField } from './merged-responses.ts';

/** Stands in for the data ID of a Raft member that gossip no longer knows. */
const UNKNOWN_DATA_ID = '0000000000000000' as DataId;

export class ReportedState {
  isSynced = false;
  #clusterId = '';
  #fields: Partial<NodeView> = {};
  #map: ShardMap | undefined;
  #settings: ShardSettings | undefined;
  readonly #raftMembers: Map<string, Member__Output> = new Map();

  get hasLeader(): boolean {
    return this.#fields.leader !== undefined;
  }

  take(message: WatchResponse__Output, now: number): void {
    const { status, members, member, memberRemoved, shardMap, shardSettings } = message;
    if (status) {
      this.#clusterId = status.clusterId;
      this.#fields = toViewFields(status, now);
    }
    if (members) this.#raftMembers.clear();
    for (const one of members?.members ?? (member ? [member] : [])) {
      if (one.raftState === '') this.#raftMembers.delete(one.name);
      else this.#raftMembers.set(one.name, one);
    }
    if (memberRemoved) this.#raftMembers.delete(memberRemoved);
    if (shardMap) this.#map = newerMap(this.#map, toShardMap(shardMap));
    if (shardSettings) this.#settings = toSettings(shardSettings);
    if (message.change === 'synced') this.isSynced = true;
  }

  /** Keeps the map from the previous node if this one lags behind it. */
  keepNewerMap(previous: ReportedState | undefined): void {
    if (previous !== undefined && previous.#clusterId === this.#clusterId)
      this.#map = newerMap(previous.#map, this.#map);
  }

  forgetLeader(): void {
    this.#fields = { ...this.#fields, leader: undefined };
  }

  addTo(view: NodeView): NodeView {
    if (view.clusterId !== this.#clusterId) return view;
    const group = [...this.#raftMembers.values()];
    const voters = group.filter(({ raftState }) => raftState === 'Voter').map(toMemberId);
    const learners = group.filter(({ raftState }) => raftState !== 'Voter').map(toMemberId);
    return {
      ...view,
      ...this.#fields,
      configuration: { ...EMPTY_CONFIGURATION, voters, learners },
      members: view.members.map((member) => {
        const raft = this.#raftMembers.get(member.name)?.raftState as MemberView['raft'] | undefined;
        return raft === undefined ? member : { ...member, raft };
      }),
      shardMap: this.#map,
      shardSettings: this.#settings,
    };
  }
}

function newerMap(held: ShardMap | undefined, next: ShardMap | undefined): ShardMap | undefined {
  return (held?.committedAt ?? 0) > (next?.committedAt ?? 0) ? held : next;
}

function toMemberId(member: Member__Output): MemberId {
  return (member.memberId as MemberId) || memberId(member.name as NodeId, UNKNOWN_DATA_ID);
}

/**
 * The cluster's fields in a status that `toViewFields` must copy to the view under the same name. A new one does not
 * compile until it is copied, or excluded here.
 */
type CopiedField = Exclude<
  ClusterField,
  // These are copied under another name, or only if they are set.
  | 'createdMs'
  | 'leaderId'
  | 'timing'
  | 'restartPermit'
  // These follow from the reported members and shard map.
  | 'voterCount'
  | 'learnerCount'
  | 'votersDown'
  | 'mapVersion'
  | 'shardCount'
  // Only GetStatus sets these, so a watch does not have them.
  | 'authorityPhase'
  | 'authorityWaitingFor'
  | 'problems'
>;

/** The fields that a status does not have are zero. No message that is built from the view contains them. */
function toViewFields(status: Status__Output, now: number): Partial<NodeView> & Record<CopiedField, unknown> {
  const { restartPermit: permit, timing, waiting } = status;
  const leader = isNodeId(status.leaderId) ? status.leaderId : undefined;
  return {
    clusterCreatedMs: status.createdMs,
    term: status.term as Term,
    leader,
    minVoters: status.minVoters,
    shrunkFrom: status.shrunkFrom,
    pendingVersion: (status.pendingVersion as LogIndex) || undefined,
    pauses: status.pauses.map(({ holder, reason, endsInMs }) => ({
      holder,
      reason,
      endsAt: now + endsInMs,
      voters: 0,
      index: NO_INDEX,
    })),
    features: status.features.map((feature) => ({ ...feature, lagging: feature.lagging as NodeId[] })),
    ...(timing && { timing: { ...timing, cause: (timing.cause as TimingCause) || undefined } }),
    ...(permit && {
      restartPermit: { ...permit, node: permit.nodeId as NodeId, boot: 0 as Boot, index: permit.index as LogIndex },
    }),
    waiting:
      waiting === null || leader !== undefined
        ? undefined
        : {
            reason: waiting.reason as Waiting['reason'],
            nodes: waiting.nodes as NodeId[],
            since: now - waiting.forMs,
            advice: waiting.advice,
            remedy: waiting.remedy,
          },
  };
}

function toShardMap({ packed, shardHash }: ShardMap__Output): ShardMap {
  const map = decodeMap(packed);
  if (map instanceof DecodeError) throw map;
  return { ...map, shardHash: shardHash as ShardHash };
}

function toSettings({ balance, ...settings }: ShardSettings__Output): ShardSettings {
  return {
    ...settings,
    ...(balance === 'load' && { balance }),
    version: settings.version as LogIndex,
    nodeWeights: new Map(settings.nodeWeights.map(({ nodeId, weight }) => [nodeId as NodeId, weight])),
    pins: settings.pins.map(toRule),
    avoided: settings.avoided.map(toRule),
    excluded: settings.excluded as NodeId[],
    shardCount: 0,
  };
}

function toRule({ from, to, nodeId }: ShardRule__Output): ShardRule {
  return { from, to, node: selectorId(nodeId) ?? (nodeId as NodeId) };
}
