/**
 * Tracks the nodes that mDNS advertises with this cluster's name, but that this node has not joined, for example because
 * their secret differs. A new node creates no cluster while such a node exists, because both sides would grant the same locks
 * (raft.md 9.5). Nodes announce themselves before they search, so of two that start together, at least one waits.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import { formatEndpoint } from '../../../model/endpoint.ts';
import { type AdvertisedNode, isOutsider } from '../../../model/gossip/advertised-node.ts';
import { isNodeId, type NodeId } from '../../../model/ids.ts';
import type { Serf } from '../../serf/serf.ts';
import type { Peers } from '../peers/peers.ts';

/** Records outlive a crashed node by two minutes, so one that ignores mDNS queries for this long is considered gone. */
const GONE_MS = 10_000;
/** A node that still responds this long after it was found has not merely been caught while it stopped. */
const RUNNING_MS = 2_000;
const REMEMBERED_MAX = 16;

interface OutsidersContext {
  readonly config: { readonly nodeId: string };
  readonly serf: Pick<Serf, 'member'>;
  readonly peers: Pick<Peers, 'joinFailureAt'>;
}

/** Why a new node does not create a cluster. */
export interface OutsiderWait {
  readonly nodes: readonly NodeId[];
  readonly advice: string;
}

export class Outsiders {
  readonly #context: OutsidersContext;
  #advertised: readonly AdvertisedNode[] = [];
  #foundAt: ReadonlyMap<string, MonotonicMs> = new Map();
  /**
   * The nodes of running clusters. They count even after they have disappeared, because this node would otherwise create
   * a second cluster while the first one restarts.
   */
  readonly #running: Map<string, AdvertisedNode> = new Map();

  constructor(context: OutsidersContext) {
    this.#context = context;
  }

  get isEmpty(): boolean {
    return this.#current().length === 0;
  }

  onAdvertised(advertised: readonly AdvertisedNode[], now: MonotonicMs): void {
    this.#advertised = advertised.filter(({ nodeId, silentMs }) => isNodeId(nodeId) && silentMs < GONE_MS);
    const outside = this.#advertised.filter((node) => this.#isOutside(node));
    this.#foundAt = new Map(outside.map(({ nodeId }) => [nodeId, this.#foundAt.get(nodeId) ?? now]));
    for (const node of this.#running.values()) if (!this.#isOutside(node)) this.#running.delete(node.nodeId);
    for (const node of outside) {
      const isRunning = now - node.silentMs - (this.#foundAt.get(node.nodeId) ?? now) >= RUNNING_MS;
      if (node.clusterId !== undefined && isRunning && this.#running.size < REMEMBERED_MAX)
        this.#running.set(node.nodeId, node);
    }
  }

  /** Describes the wait, or returns undefined while every join may still succeed. */
  describe(): OutsiderWait | undefined {
    const refused = this.#current().flatMap((node) => {
      const cause = this.#causeOf(node);
      return cause === undefined ? [] : [{ node, cause }];
    });
    const first = refused.find(({ node }) => node.clusterId !== undefined) ?? refused[0];
    if (first === undefined) return undefined;
    const { node, cause } = first;
    const found =
      node.clusterId === undefined
        ? `node ${node.nodeId} has the same cluster name`
        : `node ${node.nodeId} belongs to a running cluster with the same name`;
    const remedy = this.#isAdvertised(node)
      ? 'If they belong together, correct that. Otherwise, restart this node with its own --cluster-name, or with ' +
        '--bootstrap to create a cluster anyway'
      : 'That node has since disappeared. If its cluster will not return, restart this node';
    const advice = `${found}, but this node cannot join it (${cause}), and does not create a second cluster. ${remedy}`;
    return { nodes: [node.nodeId as NodeId], advice };
  }

  #causeOf({ endpoint, isStranded }: AdvertisedNode): string | undefined {
    if (isStranded) return `${formatEndpoint(endpoint)} is on another network: choose that one with --interface`;
    const failure = this.#context.peers.joinFailureAt(endpoint);
    if (failure === undefined || failure.hasResponded) return failure?.text;
    return `${failure.text}; a firewall or --cidrs-allowed may block that port`;
  }

  #current(): AdvertisedNode[] {
    const gone = [...this.#running.values()].filter((node) => !this.#isAdvertised(node));
    return [...this.#advertised, ...gone].filter((node) => this.#isOutside(node));
  }

  #isAdvertised(node: AdvertisedNode): boolean {
    return this.#advertised.some(({ nodeId }) => nodeId === node.nodeId);
  }

  #isOutside(node: AdvertisedNode): boolean {
    const { config, serf } = this.#context;
    return isOutsider(node, config.nodeId, serf.member(node.nodeId));
  }
}
