/**
 * Finds the node to which a non-member forwards calls. That node treats them like a client's calls, and passes them on
 * to the leader if necessary. Nothing is sent until a call needs it, and an unused connection is closed.
 */
import type { Client } from '@grpc/grpc-js';
import { StoppedError } from '../../../api/handle-errors.ts';
import { NodeUnreachableError } from '../../../api/management/errors.ts';
import { KV_CHANNEL_OPTIONS, keepaliveOptions } from '../../../api/management/grpc-options.ts';
import { loadProtos } from '../../../api/management/protos.ts';
import { callUnary } from '../../../api/management/unary-call.ts';
import type { NodeHandle } from '../../../api/node-handle.ts';
import { shuffle } from '../../../base/random.ts';
import { deadlineIn } from '../../../io/deadlines.ts';
import { SystemRandom } from '../../../io/system-random.ts';
import { grpcClient } from '../../../io/tls/grpc-client.ts';
import { SecureConnect } from '../../../io/tls/secure-connect.ts';
import type { TlsIdentity } from '../../../io/tls/tls-identity.ts';
import { settledWithin } from '../../../io/with-timeout.ts';
import { type Endpoint, formatEndpoint, grpcTarget } from '../../../model/endpoint.ts';
import type { MemberView } from '../../../model/node/node-view.ts';
import { TAG_CLUSTER_ID, TAG_EP_RAFT, TAG_PLAIN, TAG_ROLE } from '../../../model/gossip/tags.ts';
import { errorMessage } from '../../../model/text/error-text.ts';
import { explainUnreachable, managementEndpoint } from '../leader-forwarder.ts';

/** How long the result of a search is used, whether or not it found a node. */
const RESULT_VALID_MS = 500;
const PROBE_TIMEOUT_MS = 3_000;
/** After this long without a response, the next node is tried as well. */
const NEXT_NODE_AFTER_MS = 250;
const CANDIDATES_MAX = 7;
const IDLE_MS = 10_000;
const CHANNEL_OPTIONS = { ...KV_CHANNEL_OPTIONS, ...keepaliveOptions({ timeMs: 5_000, timeoutMs: 3_000 }) };

export interface UpstreamNode {
  readonly name: string;
  readonly address: string;
  readonly hasLeader: boolean;
  /** Returns the shared channel. Use it at once, because a later search may close it. */
  channel(): Client;
  /** Opens a separate channel, which the caller must close. */
  connect(): Client;
}

export class Upstream implements Disposable {
  readonly #handle: NodeHandle;
  readonly #identity: TlsIdentity | undefined;
  readonly #connect: SecureConnect;
  /** The open channels, by address. Each has the version of the credentials that it was opened with. */
  readonly #channels: Map<string, { readonly client: Client; readonly version: unknown }> = new Map();
  #current: UpstreamNode | undefined;
  #result: Promise<UpstreamNode> | undefined;
  #validUntil = 0;
  #idleTimer: NodeJS.Timeout | undefined;
  #isClosed = false;

  constructor(handle: NodeHandle, identity: TlsIdentity | undefined) {
    this.#handle = handle;
    this.#identity = identity;
    this.#connect = new SecureConnect(identity);
  }

  /** Whether this node has no Raft port, and therefore no access to the store. */
  get isServiceNode(): boolean {
    return !this.#handle.view().endpoints.has(TAG_EP_RAFT);
  }

  /**
   * Resolves with a node that has just responded, preferably one that has a leader. Concurrent calls share one search.
   * Rejects with `NodeUnreachableError` if there is none.
   */
  find(): Promise<UpstreamNode> {
    if (this.#result !== undefined && performance.now() < this.#validUntil) return this.#result;
    clearTimeout(this.#idleTimer);
    this.#validUntil = Number.POSITIVE_INFINITY;
    this.#result = this.#search().finally(() => {
      this.#validUntil = performance.now() + RESULT_VALID_MS;
      this.#closeChannels(this.#current?.address);
      this.#idleTimer = setTimeout(() => this.#closeChannels(), IDLE_MS).unref();
    });
    return this.#result;
  }

  /** Makes the next call search again, after a call to `node` has failed. */
  forget(node: UpstreamNode): void {
    if (node !== this.#current) return;
    this.#current = undefined;
    this.#validUntil = 0;
  }

  [Symbol.dispose](): void {
    this.#isClosed = true;
    this.#result = undefined;
    clearTimeout(this.#idleTimer);
    this.#closeChannels();
  }

  async #search(): Promise<UpstreamNode> {
    const candidates = this.#candidates();
    this.#current = undefined;
    const responded: UpstreamNode[] = [];
    const problems: string[] = [];
    const probes: Promise<void>[] = [];
    const withLeader = (): UpstreamNode | undefined => responded.find(({ hasLeader }) => hasLeader);
    const { promise: firstResponse, resolve: onResponse } = Promise.withResolvers<void>();
    for (const member of candidates) {
      if (withLeader() !== undefined || this.#isClosed) break;
      const probe = this.#probe(member).then(
        (node) => {
          responded.push(node);
          onResponse();
        },
        (error: unknown) => void problems.push(`${member.name}: ${errorMessage(error)}`),
      );
      probes.push(probe);
      await settledWithin(probe, NEXT_NODE_AFTER_MS);
    }
    await Promise.race([firstResponse, Promise.all(probes)]);
    if (this.#isClosed) throw new StoppedError('the management server is stopping');
    this.#current = withLeader() ?? responded[0];
    if (this.#current !== undefined) return this.#current;
    const cause = problems[0] ?? 'gossip knows of no live one';
    throw new NodeUnreachableError(this.#handle.view().id, `this non-member cannot reach a voter (${cause})`);
  }

  /** Returns the current node first, and then the others in random order, so that non-members spread their calls. */
  #candidates(): MemberView[] {
    const { members, clusterId } = this.#handle.view();
    const alive = members.filter(
      ({ status, tags }) => status === 'alive' && (tags.get(TAG_CLUSTER_ID) ?? clusterId) === clusterId,
    );
    shuffle(new SystemRandom(), alive);
    const current = this.#current?.hasLeader === true ? this.#current.name : undefined;
    alive.sort((a, b) => Number(b.name === current) - Number(a.name === current));
    const withRole = (role: string): MemberView[] => alive.filter(({ tags }) => tags.get(TAG_ROLE) === role);
    return [...withRole('voter'), ...withRole('non-voter')].slice(0, CANDIDATES_MAX);
  }

  async #probe(member: MemberView): Promise<UpstreamNode> {
    const { name } = member;
    const endpoint = this.#endpointOf(member);
    const client = this.#channelTo(endpoint);
    const { status } = await callUnary(
      client,
      loadProtos().node.GetStatus,
      {},
      {
        deadline: deadlineIn(PROBE_TIMEOUT_MS),
        signal: undefined,
        errorOf: ({ details }) => new Error(details),
      },
    );
    const clusterId = status?.stoppedClusterId || status?.clusterId;
    if (status?.nodeId !== name || status.kind === 'non-member' || clusterId !== this.#handle.view().clusterId)
      throw new Error('the node at its address is not a member of this cluster');
    return {
      name,
      address: formatEndpoint(endpoint),
      channel: () => this.#channelTo(endpoint),
      connect: () => this.#open(endpoint),
      hasLeader: status.leaderId !== '' && status.state !== 'Stopping' && !status.isRemoved,
    };
  }

  #endpointOf({ tags }: MemberView): Endpoint {
    // Otherwise, callers without a credential would get past a node that requires one.
    if (tags.get(TAG_PLAIN) === 'refused' && this.#identity?.plain !== 'refused')
      throw new Error('it requires TLS, whereas this node still accepts plaintext connections');
    const endpoint = managementEndpoint(tags);
    if (endpoint === undefined) throw new Error('it does not publish a management endpoint');
    const problem = explainUnreachable(this.#handle.view(), tags);
    if (problem !== undefined) throw new Error(problem);
    return endpoint;
  }

  #open(endpoint: Endpoint): Client {
    if (this.#isClosed) throw new StoppedError('the management server is stopping');
    return grpcClient(this.#connect, grpcTarget(endpoint), CHANNEL_OPTIONS);
  }

  #channelTo(endpoint: Endpoint): Client {
    const address = formatEndpoint(endpoint);
    const { version } = this.#connect;
    const open = this.#channels.get(address);
    if (open !== undefined && open.version === version) return open.client;
    open?.client.close();
    const client = this.#open(endpoint);
    this.#channels.set(address, { client, version });
    return client;
  }

  /** Calls in progress continue only until the next keepalive ping, which fails on a closing connection. */
  #closeChannels(exceptAddress?: string): void {
    for (const [address, { client }] of this.#channels) {
      if (address === exceptAddress) continue;
      client.close();
      this.#channels.delete(address);
    }
  }
}
