/**
 * Knows where other nodes last ran. Gossip forgets a stopped node when the others restart, which is just when an
 * operator needs to find it, so the locations are also kept on disk. A new node learns them from the waiting members.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import { type Endpoint, formatEndpoint } from '../../../model/endpoint.ts';
import { type ClusterId, type MemberId, type NodeId, nodeIdOf } from '../../../model/ids.ts';
import {
  describeNode,
  formatLocation,
  type NodeLocation,
  parseHostName,
  parseLocation,
} from '../../../model/node/node-location.ts';
import { TAG_AWAITS, TAG_EP_MANAGEMENT, TAG_HOST } from '../../../model/gossip/tags.ts';
import { encodeTags, META_SIZE_MAX } from '../../../wire/serf/tags.ts';
import type { BaseContext } from '../base-context.ts';
import { warn } from '../effects.ts';
import { isOnlyVoter } from '../identity/cluster-identity.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Replica } from '../replica/replica.ts';
import type { Peers } from './peers.ts';

/** Beyond this number, only the members of the Raft group are certain to be remembered. */
const REMEMBERED_MAX = 32;
const AWAITED_MAX = 7;
/** The space for the tags that a node adds when it joins a cluster. */
const CLUSTER_TAGS_BYTES = 64;

interface NodeLocationsContext extends Pick<BaseContext, 'config' | 'serf'> {
  readonly gossip: {
    changeTags(changes: ReadonlyMap<string, string | undefined>, now: MonotonicMs, effects: ClusterEffect[]): void;
  };
  readonly nodeState: { readonly isLost: boolean };
  readonly ownMember: {
    readonly replica: Pick<Replica, 'configuration' | 'state' | 'yieldsTo'>;
    readonly self: MemberId;
  };
  readonly peers: Pick<Peers, 'peer' | 'tags' | 'tagsWith' | 'withVoterRole'>;
}

export class NodeLocations {
  readonly #context: NodeLocationsContext;
  #remembered: readonly NodeLocation[];
  /** The last value of {@link TAG_AWAITS}. */
  #awaited = '';

  constructor(context: NodeLocationsContext) {
    this.#context = context;
    this.#remembered = context.config.locations ?? [];
  }

  /** The address at which `funkctl` reaches this node. */
  get management(): string | undefined {
    return this.#context.peers.tags.get(TAG_EP_MANAGEMENT);
  }

  /** Returns this node's tags with its host name, unless that would push other tags out of gossip messages. */
  tagsWithHostName(): ReadonlyMap<string, string> {
    const { config, peers } = this.#context;
    if (config.kind === 'non-member' || config.hostName === config.nodeId) return new Map(peers.tags);
    const tags = peers.tagsWith(new Map([[TAG_HOST, parseHostName(config.hostName)]]));
    if (encodeTags(tags).length + CLUSTER_TAGS_BYTES > META_SIZE_MAX) tags.delete(TAG_HOST);
    return tags;
  }

  /** Returns the node's ID with its last address and host name, as far as they are known. */
  describe(node: NodeId): string {
    const found = this.#find(node) ?? this.#published(undefined).find((location) => location.node === node);
    return describeNode(node, found && formatEndpoint(found.gossip), found?.hostName);
  }

  /** Returns the host name of the node at this address. A node in another cluster can have a member's ID. */
  hostNameOf(node: NodeId, gossip: Endpoint | undefined): string | undefined {
    const found = this.#find(node);
    return found?.gossip.host === gossip?.host ? found?.hostName : undefined;
  }

  /** Returns the stopped voters that a cluster's restarted members are waiting for. */
  awaitedBy(clusterId: ClusterId): NodeId[] {
    const nodes = new Set(this.#published(clusterId).map(({ node }) => node));
    return [...nodes].filter((node) => this.#context.peers.peer(node)?.isAlive !== true).slice(0, AWAITED_MAX);
  }

  /** Updates and returns the locations of the other nodes that vote, or may get a vote while this node is down. */
  remember(): readonly NodeLocation[] {
    const { config, ownMember, peers } = this.#context;
    const spares = [...peers.withVoterRole().slice(0, REMEMBERED_MAX), ...this.#remembered].map(({ node }) => node);
    const { voters, learners } = ownMember.replica.configuration;
    const nodes = new Set([...[...voters, ...learners].map(nodeIdOf), ...spares]);
    nodes.delete(config.nodeId);
    this.#remembered = [...nodes].slice(0, REMEMBERED_MAX).flatMap((node) => this.#find(node) ?? []);
    return this.#remembered;
  }

  /** While there is no leader, publishes the locations of the voters that gossip does not know. */
  evaluate(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { gossip, nodeState } = this.#context;
    const awaited = nodeState.isLost ? this.#unseenVoters().map(formatLocation).join(',') : '';
    if (awaited !== this.#awaited) gossip.changeTags(new Map([[TAG_AWAITS, awaited || undefined]]), now, effects);
    this.#awaited = awaited;
  }

  /** Warns if the only voter is stopping, unless the others are on its machine and can stand in (raft.md 9.7). */
  onLeaving(effects: ClusterEffect[]): void {
    const { config, ownMember, peers } = this.#context;
    if (ownMember.replica.yieldsTo !== undefined || !isOnlyVoter(ownMember.replica.configuration, ownMember.self))
      return;
    const host = peers.peer(ownMember.self)?.raft.host;
    const others = peers
      .withVoterRole()
      .filter(({ member }) => member !== ownMember.self && !ownMember.replica.state.isExcluded(member));
    if (others.every(({ raft }) => config.hasStandIns === true && raft.host === host)) return;
    const node = this.describe(config.nodeId);
    warn(`this node is the only voter, so the cluster cannot start without it: next time, start ${node} too`, effects);
  }

  #unseenVoters(): NodeLocation[] {
    const { ownMember, peers } = this.#context;
    const voters = ownMember.replica.configuration.voters.map(nodeIdOf);
    return this.#remembered.filter(({ node }) => voters.includes(node) && peers.peer(node) === undefined);
  }

  #find(node: NodeId): NodeLocation | undefined {
    const member = this.#context.serf.member(node);
    if (member === undefined) return this.#remembered.find((location) => location.node === node);
    return { node, gossip: member.address, hostName: parseHostName(member.tags.get(TAG_HOST)) };
  }

  /** Returns what the live members of a cluster, or of any cluster, publish. */
  #published(clusterId: ClusterId | undefined): NodeLocation[] {
    const { peers, serf } = this.#context;
    return peers
      .withVoterRole()
      .filter((peer) => peer.isAlive && peer.clusterId === (clusterId ?? peer.clusterId))
      .flatMap(({ node }) => serf.member(node)?.tags.get(TAG_AWAITS)?.split(',', AWAITED_MAX) ?? [])
      .flatMap((text) => parseLocation(text) ?? []);
  }
}
