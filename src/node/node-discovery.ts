/** Connects mDNS discovery to a running node. */
import { contained, type ReportFailure } from '../model/node/contained-failures.ts';
import type { NodeConfig } from '../config/node-config.ts';
import { thisHost } from '../config/host-interface.ts';
import { alternativeAddresses, followsPeers } from '../config/peer-network.ts';
import type { Random } from '../base/random.ts';
import type { Discovered, NodeHandle } from '../api/node-handle.ts';
import { listSiblingSlots } from '../io/storage/sibling-slots.ts';
import type { Endpoint } from '../model/endpoint.ts';
import type { NodeId } from '../model/ids.ts';
import type { NodeEvent } from '../model/node/node-event.ts';
import type { Logger } from '../model/ports/logger.ts';
import { Discovery } from '../servers/discovery/discovery.ts';
import { type DiscoveredPeer, strandedText, type StrandedNode } from '../servers/discovery/other-networks.ts';
import { listOutsiders } from './health/discovered-peers.ts';
import { isHostIn } from '../wire/memberlist/network.ts';
import { errorMessage } from '../model/text/error-text.ts';

/**
 * The time to wait before warning about a node that mDNS advertises but that is unreachable. If that node does not have
 * a cluster yet, it may still move to this node's network.
 */
const STRANDED_MS = 5_000;
/**
 * The time that a node waits before creating a new cluster if a sibling data directory already belongs to one. The
 * sibling's node may still be starting, or may need a stand-in.
 */
const SIBLING_MS = 6_000;
/** The interval between queries for the advertised nodes that a new node has not joined. */
const POLL_MS = 1_000;
/**
 * More new nodes than this are queried at the longer interval. They are usually starting together with this one, and
 * all of them receive every response, which slows down the joins that would end the polling.
 */
const CROWD_SIZE = 4;
const CROWD_POLL_MS = 5_000;
/** One of these events follows every change of the node's cluster. */
const CLUSTER_EVENTS: ReadonlySet<NodeEvent['kind']> = new Set([
  'clusterFounded',
  'clusterJoined',
  'roleChanged',
  'stateChanged',
]);

export interface NodeDiscoveryOptions {
  readonly handle: NodeHandle;
  readonly nodeId: NodeId;
  readonly dataDir: string | undefined;
  /** The gossip addresses of the members that the node knew in its previous run. */
  readonly remembered: readonly Endpoint[];
  readonly random: Random;
  readonly logger: Logger;
  readonly reportFailure: ReportFailure;
  /** Returns the current settings, which change when the node moves to another address. */
  readonly config: () => NodeConfig;
  /** Moves the node to a local address. Resolves with true if it moved. */
  readonly goTo: (address: string) => Promise<boolean>;
  readonly isStopping: () => boolean;
}

export function createNodeDiscovery(options: NodeDiscoveryOptions): Discovery {
  const { handle, nodeId, random, logger } = options;
  const { interface: on, clusterName } = options.config();
  const createsAt = handle.now() + (expectsSibling(options) ? SIBLING_MS : 0);
  let isPollDue = false;
  // While the node has no cluster, the core needs to know which of the advertised nodes are still running.
  const report = (found: Discovered): void => {
    if (options.isStopping() || handle.view().clusterId !== undefined) return handle.discovered(found);
    const advertised = allowedPeers(discovery.peers(), options.config());
    handle.discovered({ ...found, advertised });
    if (isPollDue) return;
    isPollDue = true;
    setTimeout(contained(options.reportFailure, 'polling discovered nodes', onPoll), POLL_MS).unref();
  };
  const onPoll = (): void => {
    isPollDue = false;
    const outsiders = listOutsiders(allowedPeers(discovery.peers(), options.config()), handle.view());
    const isCrowded = outsiders.length > CROWD_SIZE;
    const intervalOf = ({ clusterId }: DiscoveredPeer): number =>
      isCrowded && clusterId === undefined ? CROWD_POLL_MS : POLL_MS;
    discovery.confirm(outsiders.filter((peer) => peer.silentMs >= intervalOf(peer)));
    report({ gossip: [], searched: false });
  };
  const discovery = new Discovery({
    interface: on,
    reach: on.chosenBy === 'option' ? 'own interface' : 'every interface',
    clusterName,
    nodeId,
    random,
    onDiscovered: (found) => {
      const waitMs = found.searched ? createsAt - handle.now() : 0;
      report(waitMs > 0 ? { ...found, searched: false } : found);
      if (waitMs > 0) setTimeout(() => handle.discovered({ gossip: [], searched: true }), waitMs).unref();
    },
    alternatives: () => alternatives(options),
    goTo: options.goTo,
    onStranded: (node) => void setTimeout(() => warnIfStranded(node, options), STRANDED_MS).unref(),
    reportFailure: options.reportFailure,
    onNote: (text) => logger.log('info', 'mdns', { text }),
    onWarning: (text) => logger.log('warn', 'mdns', { text }),
  });
  discovery.setClusterId(handle.view().clusterId);
  handle.subscribe(({ kind }) => {
    if (!CLUSTER_EVENTS.has(kind)) return;
    const { clusterId } = handle.view();
    discovery.setClusterId(clusterId);
    if (clusterId === undefined) report({ gossip: [], searched: false });
  });
  return discovery;
}

/** Omits the peers that `--cidrs-allowed` excludes, because the operator does not want this node to reach them. */
export function allowedPeers(peers: readonly DiscoveredPeer[], { networksAllowed }: NodeConfig): DiscoveredPeer[] {
  return peers.filter(({ endpoint }) => networksAllowed.length === 0 || isHostIn(endpoint.host, networksAllowed));
}

/** Failed and remembered members count as peers, so that a node does not leave their network during a partition. */
function alternatives({ handle, config, remembered, logger }: NodeDiscoveryOptions): readonly string[] {
  if (!followsPeers(config())) return [];
  const members = handle.view().members.flatMap(({ status, address }) => (status === 'left' ? [] : [address]));
  const peers = [...new Set([...members, ...remembered].map(({ host }) => host))];
  try {
    return alternativeAddresses(config(), thisHost(), peers).map(({ address }) => address);
  } catch (error) {
    logger.log('debug', 'mdns', { text: `failed to list the network interfaces: ${errorMessage(error)}` });
    return [];
  }
}

/** Returns true if this node does not belong to a cluster, but another default data directory on this machine does. */
function expectsSibling({ handle, dataDir, config }: NodeDiscoveryOptions): boolean {
  if (dataDir === undefined || config().dataDir !== undefined || handle.view().clusterId !== undefined) return false;
  return listSiblingSlots(dataDir).length > 0;
}

/** Warns about an unreachable node, because the two cannot be in one cluster. */
function warnIfStranded(node: StrandedNode, { handle, logger, config, isStopping }: NodeDiscoveryOptions): void {
  const isMember = handle.view().members.some(({ name, status }) => name === node.nodeId && status === 'alive');
  if (isMember || isStopping()) return;
  logger.log('warn', 'mdns', { text: strandedText(node, config().interface.address) });
}
