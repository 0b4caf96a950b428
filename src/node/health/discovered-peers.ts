/**
 * Finds the nodes that mDNS advertises but that this node cannot join. Records outlive a crashed node by two minutes,
 * so a node is reported only if it still responds to mDNS queries after its gossip port was found to be unreachable, or
 * after it was found in another cluster.
 */
import { formatEndpoint } from '../../model/endpoint.ts';
import type { ClusterPair, DiscoveredNode } from '../../model/health/health-report.ts';
import { isOutsider } from '../../model/gossip/advertised-node.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import type { DiscoveredPeer } from '../../servers/discovery/other-networks.ts';
import type { PortChecks } from './port-checks.ts';

/** The maximum number of nodes that are tested at once. Anyone on the link can advertise nodes. */
const TESTED_MAX = 32;
const OPEN_PORT_TEST_MS = 30_000;
/** The interval between tests of a closed port, and between mDNS queries for its node. */
const RETRY_MS = 4_000;
/** A node that has not responded to mDNS queries for this long is considered gone. */
const GONE_MS = 15_000;
/** The time that a node gets to join after it has responded, because it may have just restarted or changed networks. */
const JOIN_MS = 3_000;

export interface PeerDiscovery {
  peers(): readonly DiscoveredPeer[];
  /** Sends an mDNS query for these nodes. Their responses reset `silentMs`. */
  confirm(peers: readonly DiscoveredPeer[]): void;
}

export interface UnjoinedNodes {
  readonly unreachable: DiscoveredNode[];
  /** The clusters of the nodes that are reachable, but do not gossip with this one, as when their secret differs. */
  readonly otherClusters: ClusterPair[];
}

interface Suspicion {
  /** The time at which the node was found to be unreachable, or in another cluster. */
  readonly since: number;
  queriedAt: number;
  /** The time of its first mDNS response after that, or undefined if it has not responded or is gone. */
  confirmedAt: number | undefined;
}

export class DiscoveredPeers {
  readonly #ports: PortChecks;
  readonly #discovery: PeerDiscovery;
  #suspicions: Map<string, Suspicion> = new Map();

  constructor(ports: PortChecks, discovery: PeerDiscovery) {
    this.#ports = ports;
    this.#discovery = discovery;
  }

  get hasSuspicions(): boolean {
    return this.#suspicions.size > 0;
  }

  observe(view: NodeView, now: number): UnjoinedNodes {
    const previous = this.#suspicions;
    this.#suspicions = new Map();
    const found: UnjoinedNodes = { unreachable: [], otherClusters: [] };
    const queried: DiscoveredPeer[] = [];
    for (const peer of listOutsiders(this.#discovery.peers(), view)) {
      const address = formatEndpoint(peer.endpoint);
      const isUnreachable = peer.isStranded || this.#isClosed(peer, now);
      const ours = view.clusterId;
      const theirs = peer.clusterId;
      const pair = isUnreachable || !ours || !theirs || ours === theirs ? undefined : { ours, theirs, address };
      if (!isUnreachable && pair === undefined) continue;
      const key = `${peer.nodeId} ${address} ${pair?.theirs}`;
      const suspicion = previous.get(key) ?? {
        since: now,
        queriedAt: Number.NEGATIVE_INFINITY,
        confirmedAt: undefined,
      };
      this.#suspicions.set(key, suspicion);
      const heardAt = now - peer.silentMs;
      const isGone = now - Math.max(heardAt, suspicion.since) >= GONE_MS;
      suspicion.confirmedAt = isGone || heardAt <= suspicion.since ? undefined : (suspicion.confirmedAt ?? heardAt);
      // Responses are multicast, so another node's query makes this node's unnecessary.
      const refreshedAt = Math.max(suspicion.queriedAt, heardAt > suspicion.since ? heardAt : suspicion.queriedAt);
      if (!isGone && now - refreshedAt >= RETRY_MS) {
        suspicion.queriedAt = now;
        queried.push(peer);
      }
      if (now - (suspicion.confirmedAt ?? now) < JOIN_MS) continue;
      if (pair === undefined) found.unreachable.push({ node: peer.nodeId, address });
      else found.otherClusters.push(pair);
    }
    if (queried.length > 0) this.#discovery.confirm(queried);
    return found;
  }

  #isClosed({ nodeId, endpoint }: DiscoveredPeer, now: number): boolean {
    const { state } = this.#ports.refresh({ name: nodeId, knownSince: 0 }, endpoint, now, (last) => {
      if (last === undefined) return 0;
      return last === 'open' ? OPEN_PORT_TEST_MS : RETRY_MS;
    });
    return state === 'refused' || state === 'silent';
  }
}

/** Omits running members, and limits the number of the others. */
export function listOutsiders(peers: readonly DiscoveredPeer[], view: NodeView): DiscoveredPeer[] {
  if (peers.length === 0) return [];
  const members = new Map(view.members.map((member) => [member.name, member]));
  return peers
    .filter((peer) => isOutsider(peer, view.id, members.get(peer.nodeId)))
    .sort((a, b) => (a.nodeId < b.nodeId ? -1 : 1))
    .slice(0, TESTED_MAX);
}
