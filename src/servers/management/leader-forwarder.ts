/**
 * Forwards calls to the leader or to a named node, using the management endpoint that it publishes in gossip. A
 * forwarded call is never forwarded again. The channel to the leader stays open until the leader changes.
 */
import { type Client, Metadata, type ServiceError, status } from '@grpc/grpc-js';
import { closeWhenIdle } from '../../io/channels/channel.ts';
import { deadlineIn, earlierDeadline } from '../../io/deadlines.ts';
import { wasReset } from '../../io/grpc-status.ts';
import { type Endpoint, formatEndpoint, grpcTarget, isLoopback, parseEndpoint } from '../../model/endpoint.ts';
import type { NodeId } from '../../model/ids.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import { TAG_EP_MANAGEMENT, TAG_EP_SERF } from '../../model/gossip/tags.ts';
import { NotLeaderError, StoppedError, UnknownNodeError } from '../../api/handle-errors.ts';
import { forwardingMetadata } from '../../api/access/forwarded-caller.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import { whenBudgetAllows } from '../../io/pacing/job-queues.ts';
import { grpcClient } from '../../io/tls/grpc-client.ts';
import { SecureConnect } from '../../io/tls/secure-connect.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import { requireNodeId } from './arguments.ts';
import { connected } from '../../api/management/channel-ready.ts';
import {
  CallerGoneError,
  ForwardedRefusal,
  LeaderUnreachableError,
  NodeUnreachableError,
} from '../../api/management/errors.ts';
import { CHANNEL_OPTIONS } from '../../api/management/grpc-options.ts';
import { methodTimeoutMs } from '../../api/management/methods.ts';
import { FUNK_CODE_KEY } from '../../api/management/status.ts';
import { type CallableMethod, type UnaryCallOptions, callUnary } from '../../api/management/unary-call.ts';
import { HOPS_KEY, noResponse, type UnaryCall } from './unary-call.ts';

/** The connection timeout. */
const CONNECT_TIMEOUT_MS = 2_000;
/**
 * The timeout for a forwarded call. It is shorter than the default method timeout (`methods.ts`), so that the caller
 * receives the actual reason for the failure.
 */
const FORWARD_TIMEOUT_MS = 8_000;
/** The time that a former leader gets to respond. If it is running, it fails its requests as soon as it steps down. */
const FORMER_LEADER_MS = 2_000;
/** The management endpoint tag used by early versions of clusterfunk. */
const TAG_EP_MANAGEMENT_OLD = 'ep.management';

interface LeaderChannel {
  readonly leader: NodeId;
  readonly address: string;
  readonly client: Client;
  /** See {@link SecureConnect.version}. */
  readonly version: unknown;
}

export class LeaderForwarder implements Disposable {
  readonly #handle: NodeHandle;
  readonly #connect: SecureConnect;
  #channel: LeaderChannel | undefined;
  #unsubscribe: (() => void) | undefined;
  #forwarded = 0;
  #closed = false;

  /** `identity` is set if the node is secured. */
  constructor(handle: NodeHandle, identity?: TlsIdentity) {
    this.#handle = handle;
    this.#connect = new SecureConnect(identity);
  }

  /** The number of forwarded calls. */
  get forwarded(): number {
    return this.#forwarded;
  }

  /**
   * Resolves with the leader's response. Rejects with one of these errors:
   *
   * - `NotLeaderError` if no leader is known or the call has already been forwarded.
   * - `LeaderUnreachableError` if the leader cannot be reached, in which case nothing was changed.
   * - `OutcomeUnknownError` if the leader did not respond.
   * - `ForwardedRefusal` if the leader rejected the request.
   */
  async forward<Request, Response>(
    call: UnaryCall<unknown>,
    leader: NodeId | undefined,
    method: CallableMethod<Request, Response>,
    request: Request,
  ): Promise<Response> {
    if (call.hops > 0) throw new NotLeaderError(leader);
    call.signal.throwIfAborted();
    const { client, address } = this.#channelTo(leader);
    const known = leader as NodeId;
    const deadline = earlierDeadline(call.deadline, deadlineIn(FORWARD_TIMEOUT_MS));
    await connected(client, earlierDeadline(deadline, deadlineIn(CONNECT_TIMEOUT_MS))).catch((error: unknown) => {
      throw new LeaderUnreachableError(known, `its management endpoint ${address} is not responding`, { cause: error });
    });
    await whenBudgetAllows();
    if (this.#channel?.client !== client) return await this.forward(call, this.#handle.view().leader, method, request);
    if (call.signal.aborted) throw call.signal.reason as Error;
    // A leader that has lost power never responds, and the caller could otherwise spend its whole timeout on it.
    const abandon = new AbortController();
    const onCallerGone = (): void => abandon.abort(call.signal.reason);
    const onReplaced = (): void =>
      abandon.abort(noResponse(`the leader ${known} was replaced, and did not respond`, method.path));
    let timer: NodeJS.Timeout | undefined;
    const unsubscribe = this.#handle.subscribe((event) => {
      if (event.kind !== 'leaderChanged' || event.leader === undefined) return;
      clearTimeout(timer);
      if (event.leader !== known) timer = setTimeout(onReplaced, FORMER_LEADER_MS);
    });
    call.signal.addEventListener('abort', onCallerGone);
    try {
      return await callUnary(client, method, request, {
        ...this.#callOptions(call, deadline, method.path),
        signal: abandon.signal,
      });
    } finally {
      clearTimeout(timer);
      unsubscribe();
      call.signal.removeEventListener('abort', onCallerGone);
    }
  }

  /**
   * Resolves with the response from `node`, using a dedicated connection for this call. Rejects like `forward`, but
   * with `UnknownNodeError` and `NodeUnreachableError` (nothing was changed) instead of the leader errors.
   */
  async forwardTo<Request, Response>(
    call: UnaryCall<unknown>,
    to: { readonly node: NodeId; readonly boundMs: number },
    method: CallableMethod<Request, Response>,
    request: Request,
  ): Promise<Response> {
    const { node } = to;
    if (call.hops > 0) throw new UnknownNodeError(node, 'the call has already been forwarded once');
    if (this.#closed) throw new StoppedError('the management server is stopping');
    const member = this.#handle.view().members.find(({ name }) => name === node);
    if (member === undefined) throw new UnknownNodeError(node, 'it is not a known gossip member');
    const endpoint = managementEndpoint(member.tags);
    if (endpoint === undefined) throw new NodeUnreachableError(node, 'it does not publish a management endpoint');
    const unreachableReason = explainUnreachable(this.#handle.view(), member.tags);
    if (unreachableReason !== undefined) throw new NodeUnreachableError(node, unreachableReason);
    const address = formatEndpoint(endpoint);
    const client = grpcClient(this.#connect, grpcTarget(endpoint), CHANNEL_OPTIONS);
    try {
      const deadline = earlierDeadline(call.deadline, deadlineIn(to.boundMs));
      await connected(client, earlierDeadline(deadline, deadlineIn(CONNECT_TIMEOUT_MS))).catch((error: unknown) => {
        throw new NodeUnreachableError(node, `its management endpoint ${address} is not responding`, { cause: error });
      });
      if (call.signal.aborted) throw call.signal.reason as Error;
      return await callUnary(client, method, request, this.#callOptions(call, deadline, method.path));
    } finally {
      client.close();
    }
  }

  [Symbol.dispose](): void {
    this.#closed = true;
    this.#unsubscribe?.();
    this.#drop();
  }

  #callOptions({ hops, signal, caller }: UnaryCall<unknown>, deadline: Date, path: string): UnaryCallOptions {
    this.#forwarded += 1;
    const metadata = new Metadata();
    metadata.set(HOPS_KEY, String(hops + 1));
    for (const [name, value] of Object.entries(forwardingMetadata(caller))) metadata.set(name, value);
    return { deadline, signal, metadata, errorOf: (error) => toForwardingError(error, path) };
  }

  #channelTo(leader: NodeId | undefined): LeaderChannel {
    if (this.#closed) throw new StoppedError('the management server is stopping');
    const view = this.#handle.view();
    if (leader === undefined || leader === view.id) throw new NotLeaderError(undefined);
    const tags = view.members.find((member) => member.name === leader)?.tags;
    const endpoint = tags === undefined ? undefined : managementEndpoint(tags);
    if (endpoint === undefined)
      throw new LeaderUnreachableError(leader, 'it does not publish a management endpoint, or is not a known member');
    const unreachableReason = explainUnreachable(view, tags);
    if (unreachableReason !== undefined) throw new LeaderUnreachableError(leader, unreachableReason);
    const address = formatEndpoint(endpoint);
    const held = this.#channel;
    const { version } = this.#connect;
    if (held?.leader === leader && held.address === address && held.version === version) return held;
    this.#drop();
    this.#unsubscribe ??= this.#handle.subscribe((event) => {
      if (event.kind === 'leaderLost') this.#drop();
      if (event.kind === 'leaderChanged' && event.leader !== this.#channel?.leader) this.#drop();
    });
    const client = grpcClient(this.#connect, grpcTarget(endpoint), CHANNEL_OPTIONS);
    this.#channel = { leader, address, client, version };
    return this.#channel;
  }

  /** Closes the channel. In-flight calls keep the connection open until they complete. */
  #drop(): void {
    if (this.#channel !== undefined) closeWhenIdle(this.#channel.client);
    this.#channel = undefined;
  }
}

export function managementEndpoint(tags: ReadonlyMap<string, string>): Endpoint | undefined {
  const published = tags.get(TAG_EP_MANAGEMENT) ?? tags.get(TAG_EP_MANAGEMENT_OLD);
  return published === undefined ? undefined : parseEndpoint(published);
}

/**
 * Returns an explanation if another node's management endpoint is a loopback address on a different machine, which this
 * node cannot reach. Otherwise returns undefined.
 */
export function explainUnreachable(
  { endpoints }: NodeView,
  tags: ReadonlyMap<string, string> | undefined,
): string | undefined {
  const management = tags && managementEndpoint(tags);
  const theirs = parseEndpoint(tags?.get(TAG_EP_SERF) ?? '');
  const ours = endpoints.get(TAG_EP_SERF);
  if (management === undefined || !isLoopback(management.host)) return undefined;
  if (theirs === undefined || isLoopback(theirs.host) || theirs.host === ours?.host) return undefined;
  return (
    `its management endpoint ${formatEndpoint(management)} is only reachable from its own machine: ` +
    'run the command there, or restart that node with an address that other machines can reach'
  );
}

interface ForwardingContext {
  readonly handle: NodeHandle;
  readonly forwarder: LeaderForwarder;
}

/** Calls `here` if `nodeId` is empty or names this node. Otherwise, forwards the call with the method's timeout. */
export async function atNode<Request extends { readonly nodeId: string }, Response>(
  context: ForwardingContext,
  call: UnaryCall<Request>,
  method: CallableMethod<Request, Response>,
  here: () => Promise<Response>,
): Promise<Response> {
  const { nodeId } = call.request;
  if (nodeId === '' || nodeId === context.handle.view().id) return await here();
  const boundMs = methodTimeoutMs(method.path.slice(1));
  return await context.forwarder.forwardTo(call, { node: requireNodeId(nodeId), boundMs }, method, call.request);
}

/** Calls `here` if this node is the leader. Otherwise forwards the call to the leader. */
export async function atLeader<Request, Response>(
  context: ForwardingContext,
  call: UnaryCall<Request>,
  method: CallableMethod<Request, Response>,
  here: () => Promise<Response> | Response,
): Promise<Response> {
  const view = context.handle.view();
  let leader = view.leader;
  if (view.role === 'Leader') {
    try {
      return await here();
    } catch (error) {
      // If leadership was lost in the meantime, forward the call to the new leader.
      if (!(error instanceof NotLeaderError) || error.leader === undefined || error.leader === view.id) throw error;
      leader = error.leader;
    }
  }
  return await context.forwarder.forward(call, leader, method, call.request);
}

/**
 * Converts the error of a forwarded call. The request has been sent, so it may have taken effect if the other node did
 * not respond.
 */
export function toForwardingError(error: ServiceError, path = ''): Error {
  const funkCode = String(error.metadata?.get(FUNK_CODE_KEY)[0] ?? '');
  if (funkCode === '') {
    if (error.code === status.DEADLINE_EXCEEDED || error.code === status.UNAVAILABLE || wasReset(error)) {
      return noResponse(`the node it was forwarded to did not respond (${error.details})`, path);
    }
    if (error.code === status.CANCELLED) return new CallerGoneError('the caller cancelled the request');
  }
  return new ForwardedRefusal({ status: error.code, details: error.details, funkCode });
}
