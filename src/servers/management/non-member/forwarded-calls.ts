/** Sends a non-member's unary calls and streams to another node, on behalf of their callers. */
import { Metadata, type ServerDuplexStream, type ServiceDefinition, type ServiceError, status } from '@grpc/grpc-js';
import { ForbiddenError } from '../../../api/access/access-errors.ts';
import { forwardingMetadata } from '../../../api/access/forwarded-caller.ts';
import { OutcomeUnknownError } from '../../../api/handle-errors.ts';
import { ForwardedRefusal, NodeUnreachableError } from '../../../api/management/errors.ts';
import { findPolicy, methodTimeoutMs } from '../../../api/management/methods.ts';
import { callUnary } from '../../../api/management/unary-call.ts';
import { deadlineIn, earlierDeadline } from '../../../io/deadlines.ts';
import { wasReset } from '../../../io/grpc-status.ts';
import { whenBudgetAllows } from '../../../io/pacing/job-queues.ts';
import type { Caller } from '../../../model/security/access.ts';
import type { NodeId } from '../../../model/ids.ts';
import { toForwardingError } from '../leader-forwarder.ts';
import type { UnaryCall } from '../unary-call.ts';
import type { Upstream, UpstreamNode } from './upstream.ts';
import { abortable } from '../../../api/abortable.ts';

export type Definition = ServiceDefinition[string];

/**
 * Returns the metadata that makes the other node authorize the caller again. This node may hold a voter's certificate,
 * which must not stand in for a credential that it cannot check, or for a missing one.
 * @throws {ForbiddenError} if the caller's certificate cannot be forwarded.
 */
export function callerMetadata(caller: Caller, method: string): Metadata {
  const { identity, token, isOwn } = caller;
  const permission = findPolicy(method)?.permission;
  const isOpenToNodes = permission === 'read' || permission === 'anybody';
  const reliesOnCertificate = token === undefined && isOwn !== true;
  // The metadata cannot name a node. With the built-in CA, a voter would open a user's session in this node's name.
  const isUnnamed = identity?.kind === 'node' || (permission === 'known' && (identity?.domain ?? '') !== '');
  if (isUnnamed && reliesOnCertificate && !isOpenToNodes)
    throw new ForbiddenError('this node is not a voter, so it cannot forward this certificate: connect to a voter');
  // No user has an empty name.
  const named: Caller = { ...caller, identity: identity ?? { kind: 'user', domain: '', user: '' } };
  const metadata = new Metadata();
  for (const [name, value] of Object.entries(forwardingMetadata(named))) metadata.set(name, value);
  return metadata;
}

/** A response stays encoded, because decoding and encoding a large shard map would stall this node. */
export interface ForwardedResponse {
  readonly bytes: Buffer;
  readonly from: UpstreamNode;
}

/** Forwards a call. If the other node fails, a read is sent to a second one, but a change is never repeated. */
export async function forwardUnary(
  upstream: Upstream,
  definition: Definition,
  call: UnaryCall<unknown>,
): Promise<ForwardedResponse> {
  const method = definition.path.slice(1);
  const policy = findPolicy(method);
  const isRead = policy?.mutates === false && policy.isRoutine !== true;
  const deadline = earlierDeadline(call.deadline, deadlineIn(methodTimeoutMs(method)));
  const encoded = { ...definition, responseDeserialize: (bytes: Buffer) => bytes };
  const send = async (): Promise<ForwardedResponse> => {
    const node = await upstream.find();
    await whenBudgetAllows();
    const bytes = await callUnary(node.channel(), encoded, call.request, {
      deadline,
      signal: call.signal,
      metadata: callerMetadata(call.caller, method),
      errorOf: (error) => toError(upstream, node, error, isRead),
    });
    return { bytes, from: node };
  };
  try {
    return await send();
  } catch (error) {
    const isStopping = error instanceof ForwardedRefusal && error.funkCode === 'FUNK_STOPPED';
    if (!isRead || !(isStopping || error instanceof NodeUnreachableError)) throw error;
    return await send();
  }
}

/** Relays a stream in both directions, with flow control. Resolves when the other node has ended it. */
export async function forwardStream(
  upstream: Upstream,
  definition: Definition,
  {
    call,
    caller,
    signal,
  }: {
    readonly call: ServerDuplexStream<unknown, unknown> & { readonly request?: unknown };
    readonly caller: Caller;
    readonly signal: AbortSignal;
  },
): Promise<void> {
  const { path, requestStream, requestSerialize } = definition;
  const node = await upstream.find();
  await whenBudgetAllows();
  // A connection carries only 128 calls at a time, which long streams would use up.
  const client = node.connect();
  await abortable<void>(signal, (resolve, reject) => {
    const metadata = callerMetadata(caller, path.slice(1));
    // Responses stay encoded, because they can be large.
    const stream = client.makeBidiStreamRequest(path, requestSerialize, (bytes) => bytes, metadata);
    // A client of a broken stream already treats its open requests as having an unknown outcome.
    stream.on('error', (error: ServiceError) => reject(toError(upstream, node, error, true)));
    stream.on('end', resolve);
    stream.pipe(call, { end: false });
    if (requestStream) call.pipe(stream);
    else stream.end(call.request);
    return () => {
      stream.unpipe(call);
      stream.cancel();
    };
  }).finally(() => client.close());
}

function toError(upstream: Upstream, node: UpstreamNode, error: ServiceError, mayRetry: boolean): Error {
  if (error.code === status.UNAVAILABLE || wasReset(error)) upstream.forget(node);
  const converted = toForwardingError(error);
  if (converted instanceof ForwardedRefusal) return converted;
  const why = `it did not respond to the forwarded call (${error.details})`;
  if (mayRetry) return new NodeUnreachableError(node.name as NodeId, why);
  return new OutcomeUnknownError(`node ${node.name}: ${why}; the request may still take effect`);
}
