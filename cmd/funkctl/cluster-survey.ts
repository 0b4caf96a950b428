/** Queries all nodes of a cluster for `funkctl check`. */
import {
  CallRefusedError,
  type ClusterMember,
  connectManagement,
  type ManagementClient,
  type NodeStatus,
} from '../../src/client.ts';
import { TAG_CLUSTER_ID, TAG_EP_RAFT } from '../../src/model/gossip/tags.ts';
import { type ClusterReading, memberFacts, type NodeReading } from './checks.ts';

/** The number of nodes that are queried concurrently. */
const CONCURRENCY = 32;
export const REQUEST_TIMEOUT_MS = 3_000;
/** A node takes 3 s to find that a peer's port is unreachable. */
const PROBE_TIMEOUT_MS = 6_000;
/** A forwarded call that has failed after this long has run into a timeout. */
const SLOW_FAILURE_MS = 900;

interface Overview extends Omit<ClusterReading, 'nodes'> {
  readonly leaderId: string;
}

export class ClusterSurvey {
  readonly #client: ManagementClient;
  /** The addresses that have timed out. Waiting for them again could exceed a monitoring system's own timeout. */
  readonly #timedOut: Set<string> = new Set();
  /** The members for which the connected node has timed out too. */
  readonly #silent: Set<string> = new Set();
  /** The service nodes that have responded, but do not know the users. They cannot be checked. */
  readonly #unchecked: Set<string> = new Set();
  /** The connected node, which this machine may not be able to reach at its published address. */
  #connected: Pick<Overview, 'nodeId' | 'leaderId'> | undefined;

  constructor(client: ManagementClient) {
    this.#client = client;
  }

  /** With `probe`, the first batch of nodes also test their peers' ports now. Voters come first. */
  async read({ probe }: { readonly probe: boolean }): Promise<ClusterReading> {
    const overview = await this.#leadersOverview();
    const nodes = new Map<string, NodeReading>();
    const facts = memberFacts({ ...overview, nodes });
    const present = overview.members
      .filter((_, at) => facts[at]?.status === 'alive')
      .sort((a, b) => Number(b.raftState === 'Voter') - Number(a.raftState === 'Voter'));
    const remote = new Set<string>();
    for (let at = 0; at < present.length; at += CONCURRENCY)
      await Promise.all(
        present.slice(at, at + CONCURRENCY).map(async (member) => {
          const options = { probe: probe && at === 0, withTags: at === 0 };
          const direct = await this.#call(member, (node) => readNode(node, options));
          // From this machine, the address may lead to another node, or even to another cluster.
          if (direct !== undefined && isStatusOf(member, direct.status)) return void nodes.set(member.name, direct);
          const forwarded = await this.#readForwarded(member, options.probe);
          if (forwarded === 'silent') return;
          remote.add(member.name);
          if (forwarded !== 'unknown') nodes.set(member.name, forwarded);
        }),
      );
    const members = overview.members.filter(({ name }) => !this.#unchecked.has(name));
    return { ...overview, members, nodes, remote };
  }

  /**
   * Has the connected node query a member that this machine cannot reach, as through a tunnel. The member is `silent` if
   * that node gets no response either, and `unknown` if that node cannot forward the call.
   */
  async #readForwarded(member: ClusterMember, probe: boolean): Promise<NodeReading | 'silent' | 'unknown'> {
    const { name, managementAddress } = member;
    if (managementAddress === '' || this.#unchecked.has(name)) return 'silent';
    // A node without a leader may be the one that is cut off, so its failure would say nothing about the member.
    const failure = this.#connected?.leaderId === '' ? 'unknown' : 'silent';
    if (this.#silent.has(name)) return failure;
    const startedAt = performance.now();
    try {
      const reading = await readNode(this.#client, { node: name, probe, withTags: false });
      return isStatusOf(member, reading.status) ? reading : 'unknown';
    } catch (error) {
      if (error instanceof CallRefusedError && ['PERMISSION_DENIED', 'RESOURCE_EXHAUSTED'].includes(error.status))
        return 'unknown';
      if (performance.now() - startedAt > SLOW_FAILURE_MS) this.#silent.add(name);
      return failure;
    }
  }

  /** Prefers the leader's members and shard map, because the node that funkctl found may be the one that is cut off. */
  async #leadersOverview(): Promise<Overview> {
    const own = await readOverview(this.#client);
    this.#connected = own;
    if (own.leaderId === own.nodeId) return own;
    const candidates = own.members.filter(({ name, kind }) =>
      own.leaderId === '' ? kind === 'voter' && name !== own.nodeId : name === own.leaderId,
    );
    const others = await Promise.all(candidates.slice(0, CONCURRENCY).map((one) => this.#call(one, readOverview)));
    const clusterId = clusterIdOf(own);
    const isLeaders = (other: Overview | undefined, at: number): boolean =>
      other !== undefined &&
      other.nodeId === candidates[at]?.name &&
      other.nodeId === other.leaderId &&
      (clusterId === undefined || clusterIdOf(other) === clusterId);
    return others.find(isLeaders) ?? own;
  }

  /** Returns undefined if the node does not respond. */
  async #call<T>(member: ClusterMember, read: (node: ManagementClient) => Promise<T>): Promise<T | undefined> {
    const { managementAddress: address } = member;
    if (address === '' || this.#timedOut.has(address)) return undefined;
    const { credentials } = this.#client;
    const startedAt = performance.now();
    try {
      if (member.name === this.#connected?.nodeId) return await read(this.#client);
      using node = await connectManagement(address, {
        timeoutMs: REQUEST_TIMEOUT_MS,
        connectTimeoutMs: REQUEST_TIMEOUT_MS,
        ...(credentials && { credentials }),
      });
      return await read(node);
    } catch (error) {
      const isUnknownUser =
        error instanceof CallRefusedError && (error.status === 'UNAUTHENTICATED' || error.reason === 'FUNK_NO_LEADER');
      if (isUnknownUser && member.kind === 'non-member' && !(TAG_EP_RAFT in member.tags))
        this.#unchecked.add(member.name);
      if (performance.now() - startedAt > 0.9 * REQUEST_TIMEOUT_MS) this.#timedOut.add(address);
      return undefined;
    }
  }
}

function clusterIdOf({ members, nodeId }: Pick<Overview, 'members' | 'nodeId'>): string | undefined {
  return members.find(({ name }) => name === nodeId)?.tags[TAG_CLUSTER_ID];
}

/** Omits the members of other clusters, whose leader and leases say nothing about this one. */
async function readOverview(node: ManagementClient): Promise<Overview> {
  const [list, { map }] = await Promise.all([node.members(), node.shardMap({ ownersOnly: true }).catch(withoutMap)]);
  const clusterId = clusterIdOf(list);
  const isOurs = ({ tags }: ClusterMember): boolean =>
    clusterId === undefined || (tags[TAG_CLUSTER_ID] ?? clusterId) === clusterId;
  return { ...list, members: list.members.filter(isOurs), owners: map?.owners ?? [] };
}

/** A non-member that cannot reach a voter still knows the members to query. */
function withoutMap(error: unknown): { readonly map: null } {
  if (error instanceof CallRefusedError && error.reason === 'FUNK_NODE_UNREACHABLE') return { map: null };
  throw error;
}

function isStatusOf({ name, tags }: ClusterMember, { nodeId, clusterId }: NodeStatus): boolean {
  return nodeId === name && (clusterId === '' || (tags[TAG_CLUSTER_ID] ?? clusterId) === clusterId);
}

interface ReadOptions {
  /** The node to read, if it is not the connected one. */
  readonly node?: string;
  readonly probe: boolean;
  /** Only the nodes that test ports are asked for their tags, because gossip may not have spread the results yet. */
  readonly withTags: boolean;
}

async function readNode(client: ManagementClient, { probe, withTags, ...target }: ReadOptions): Promise<NodeReading> {
  const bound = { timeoutMs: REQUEST_TIMEOUT_MS };
  if (probe) await client.status({ ...target, probe, timeoutMs: PROBE_TIMEOUT_MS });
  const requestedAt = Date.now();
  const { status } = await client.status({ ...target, ...bound });
  const roundTripMs = Date.now() - requestedAt;
  const own = withTags ? await client.members({ name: status.nodeId.replaceAll('.', '\\.') }, bound) : undefined;
  const tags = own?.members.find(({ name }) => name === status.nodeId)?.tags;
  return { status, tags, roundTripMs, aheadMs: status.nowMs - requestedAt - roundTripMs / 2 };
}
