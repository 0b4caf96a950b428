/** Derives what this node publishes about its cluster, from its log or from the voters' tags. */
import type { MonotonicMs } from '../../../base/machine.ts';
import { type ClusterClaim, REPLACED_MAX } from '../../../model/cluster/cluster-claim.ts';
import type { ClusterId, MemberId } from '../../../model/ids.ts';
import {
  type ClusterProfile,
  ESTABLISHED_VOTERS,
  fingerprintOf,
  type MergeMode,
  type MergeStatus,
} from '../../../model/cluster/merge-status.ts';
import { isKvCommand } from '../../../wire/command/command.ts';
import type { BaseContext } from '../base-context.ts';
import type { Peer } from '../peers/peer-table.ts';
import { holdsLog, type Peers } from '../peers/peers.ts';
import type { Replica } from '../replica/replica.ts';
import { findCreationRecord, findReplaced } from '../replica/replicated-state.ts';
import type { ShardingDriver } from '../shards/sharding-driver.ts';
import type { ClusterSize } from '../voters/cluster-size.ts';
import type { ClusterIdentity } from './cluster-identity.ts';
import { isEstablished, type OwnCluster } from './merge-rules.ts';
import type { StartCheck } from './start-check.ts';

/** In every version, a restored or forced cluster starts above this log index. */
const RESTORED_INDEX_MIN = 1_000_000;
/** A restore derives the term from the time (token-floor.ts), so it is far above any that elections reach. */
const RESTORED_TERM_MIN = 1_000_000;
/** This separates restores that are ten seconds apart, and keeps most elections from changing the tag. */
const TERMS_PER_GENERATION = 100;
/**
 * How long a cluster without data counts as new, and yields to a smaller one with data. Machines that start before the
 * one with the data create such a cluster. Later, applications may depend on its shards, and an old laptop must not
 * take it over. Several machines are unlikely to be a cluster by accident, so their time is shorter.
 */
const NEW_ALONE_MS = 24 * 3_600_000;
const NEW_TOGETHER_MS = 300_000;

export interface OwnStatusContext extends Pick<BaseContext, 'config' | 'recovered' | 'wallMs'> {
  readonly clusterIdentity: Pick<ClusterIdentity, 'isBound' | 'mayCreate'>;
  readonly clusterJoin: { readonly isCreating: boolean };
  readonly ownMember: {
    readonly replica: Pick<Replica, 'clusterId' | 'configuration' | 'raft' | 'state' | 'yieldsTo'>;
    readonly self: MemberId;
    readonly shardingDriver: Pick<ShardingDriver, 'sharding'>;
    readonly size: Pick<ClusterSize, 'declaredVotersMin'>;
  };
  readonly peers: Pick<Peers, 'hasOtherCluster' | 'peer' | 'withVoterRole'>;
  readonly startCheck: Pick<StartCheck, 'isOver' | 'isReplaying'>;
}

export class OwnStatus implements OwnCluster {
  status: MergeStatus = { mode: 'ranked', origin: '' };
  readonly #context: OwnStatusContext;
  /** These never change in a cluster. They are first read from disk, because applying the log requires a leader. */
  #lineage: { readonly createdMs: number; readonly replaces: readonly ClusterId[] } | undefined;
  #hasKeysOnDisk: boolean;
  /** The last time without a rival. A cluster does not age while it waits for its rival to elect a leader. */
  #unrivaledAt: MonotonicMs = 0;

  constructor(context: OwnStatusContext) {
    const { recovered } = context;
    const creation = findCreationRecord(recovered);
    this.#context = context;
    this.#hasKeysOnDisk = recovered.entries.some(({ kind, data }) => kind === 'command' && isKvCommand(data));
    this.#lineage = creation && { createdMs: creation.createdMs, replaces: findReplaced(recovered) };
  }

  get lastIndex(): number {
    const { ownMember, recovered, startCheck } = this.#context;
    const { raft, state } = ownMember.replica;
    const onDisk = startCheck.isReplaying ? (recovered.entries.at(-1) ?? recovered.snapshot?.meta.lastLog) : undefined;
    return Math.max(raft?.lastIndex ?? 0, state.appliedIndex, onDisk?.index ?? 0);
  }

  /** See {@link ClusterClaim.contents}. */
  get contents(): ClusterClaim['contents'] {
    return this.#contents(this.status.origin, this.#context.ownMember.replica.configuration.voters.length);
  }

  /** Called when the node has left its cluster, even if it has joined another in the same turn. */
  forget(): void {
    this.status = { mode: 'ranked', origin: '' };
    this.#lineage = undefined;
    this.#hasKeysOnDisk = false;
  }

  update(now: MonotonicMs, isBesideOriginal: boolean): void {
    const { clusterIdentity, clusterJoin, config, ownMember } = this.#context;
    const { clusterId, state, yieldsTo } = ownMember.replica;
    if (!this.#hasRival(clusterId)) this.#unrivaledAt = now;
    if (clusterId === undefined) {
      const waiting = clusterIdentity.mayCreate ? 'eligible' : 'ranked';
      this.status = { mode: clusterJoin.isCreating ? 'creating' : waiting, origin: '' };
      return;
    }
    this.#lineage ??= state.creation && { createdMs: state.creation.createdMs, replaces: state.replaces };
    const published = this.#publishedByVoters();
    const origin = this.#lineage?.createdMs.toString(36) ?? published?.origin ?? this.status.origin;
    if (!clusterIdentity.isBound) {
      const profile = published === undefined ? withoutVoters(this.status.profile) : published.profile;
      this.status = { mode: published?.mode ?? 'open', origin, profile, hasNoLog: config.kind === 'voter' };
      return;
    }
    const isVoter = ownMember.replica.configuration.voters.includes(ownMember.self);
    const own = this.#profileFromLog(origin, isBesideOriginal);
    const profile = isVoter ? (own ?? published?.profile) : (published?.profile ?? own);
    const mode = published?.mode === 'closed' ? 'closed' : this.#modeFromLog(profile);
    this.status = { mode: yieldsTo === undefined ? mode : 'open', origin, profile };
  }

  /** A node that is catching up, or does not follow the log, relies on the voters. */
  #publishedByVoters(): MergeStatus | undefined {
    const { clusterIdentity, ownMember, peers } = this.#context;
    const { clusterId, configuration } = ownMember.replica;
    const isOtherVoter = (peer: Peer | undefined): peer is Peer =>
      peer?.isAlive === true && peer.clusterId === clusterId && peer.member !== ownMember.self && holdsLog(peer);
    const known = configuration.voters.map((voter) => peers.peer(voter)).filter(isOtherVoter);
    const isCurrent = configuration.voters.length > 0 && (known.length > 0 || !clusterIdentity.isBound);
    const voters = isCurrent ? known : peers.withVoterRole().filter(isOtherVoter);
    return (voters.find(({ merge }) => merge?.mode === 'closed') ?? voters[0])?.merge;
  }

  #profileFromLog(origin: string, isBesideOriginal: boolean): ClusterProfile | undefined {
    if (this.#lineage === undefined) return undefined;
    const { ownMember, recovered } = this.#context;
    const { configuration, raft, state } = ownMember.replica;
    const { voters, votersOutgoing } = configuration;
    const map = ownMember.shardingDriver.sharding.activeMap();
    const shardCount = map?.shardCount ?? state.creation?.shardCount;
    const term = raft?.term ?? recovered.hardState.term;
    return {
      // Members that were restored together still have the original's term until the first one leads (new-cluster.ts).
      voters: votersOutgoing.length === 1 ? 0 : Math.min(voters.length, ESTABLISHED_VOTERS),
      // A pair of machines has only one voter.
      contents: this.#contents(origin, Math.max(voters.length, map?.owners.length ?? 0)),
      layout: shardCount === undefined ? '' : `${state.shardHash[0]}${shardCount.toString(36)}`,
      generation: term < RESTORED_TERM_MIN ? 0 : Math.floor(term / TERMS_PER_GENERATION),
      replaces: this.#lineage.replaces.slice(-REPLACED_MAX).map(fingerprintOf),
      isBesideOriginal,
    };
  }

  #contents(origin: string, machines: number): ClusterProfile['contents'] {
    if (this.#hasAppliedData() || (this.#hasKeysOnDisk && this.#context.startCheck.isReplaying)) return 'data';
    const ageMs = origin === '' ? 0 : this.#context.wallMs(this.#unrivaledAt) - Number.parseInt(origin, 36);
    // A clock that was reset to 1970 must not make the cluster new forever.
    return Math.abs(ageMs) < (machines > 1 ? NEW_TOGETHER_MS : NEW_ALONE_MS) ? 'new' : 'shards';
  }

  #hasRival(ours: ClusterId | undefined): boolean {
    const { peers } = this.#context;
    if (ours === undefined || !peers.hasOtherCluster(ours)) return false;
    return peers
      .withVoterRole()
      .some(({ isAlive, clusterId = ours, yieldsTo }) => isAlive && clusterId !== ours && yieldsTo === undefined);
  }

  #hasAppliedData(): boolean {
    const { replica, shardingDriver } = this.#context.ownMember;
    return !replica.state.isStoreEmpty || shardingDriver.sharding.settings.version > 0;
  }

  #modeFromLog(profile: ClusterProfile | undefined): MergeMode {
    const { config, ownMember, startCheck } = this.#context;
    const { replica, size } = ownMember;
    if (!startCheck.isOver) return 'ranked';
    const votersMin = size.declaredVotersMin;
    // A first start can split. With mDNS, all nodes on the network that share a name are meant to be one cluster.
    const mayBeSplit = config.creation.isZeroconf || replica.configuration.voters.length < Math.max(2, votersMin);
    if (mayBeSplit && !this.#hasKeysOnDisk && !this.#hasAppliedData())
      return isEstablished({ profile }) ? 'ranked' : 'open';
    // A node with an empty disk that could not reach its peers has created this cluster. It must not serve beside them.
    const isAlone = replica.configuration.voters.length === 1 && votersMin > 1;
    if (isAlone && config.creation.isZeroconf && replica.state.appliedIndex < RESTORED_INDEX_MIN) return 'open';
    return votersMin > 0 ? 'closed' : 'ranked';
  }
}

/** A node whose voters are gone has no data to lose. It may join their successor, but not a copy or another hash. */
function withoutVoters(profile: ClusterProfile | undefined): ClusterProfile | undefined {
  return profile && { ...profile, voters: 0, contents: profile.contents === 'new' ? 'new' : 'shards' };
}
