/** Sends a non-member's unary calls and streams to another node, on behalf of their callers. */
import { Metadata, type ServerDuplexStream, type ServiceDefinition, type ServiceError, status } from '@grpc/grpc-js';
import { forwardingMetadata } from '../../../api/access/forwarded-caller.ts';
import { OutcomeUnknownError } from '../../../api/handle-errors.ts';
import { ForwardedRefusal, NodeUnreachableError } from '../../../api/management/errors.ts';
import { findPolicy, methodTimeoutMs } from '../../../api/management/methods.ts';
import { callUnary } from '../../../api/management/unary-call.ts';
import { deadlineIn, earlierDeadline } from '../../../io/deadlines.ts';
import type { Caller } from '../../../model/access.ts';
import type { NodeId } from '../../../model/ids.ts';
import { toForwardingError } from '../leader-forwarder.ts';
import type { UnaryCall } from '../rpc.ts';
import type { Upstream, UpstreamNode } from './upstream.ts';
import { abortable } from '../../../api/abortable.ts';

export type Definition = ServiceDefinition[string];

/**
 * Returns the metadata that makes the other node authorize the caller again. This node may hold a voter's certificate
 * without knowing the users, so a caller without a credential of its own is forwarded as a user that cannot exist.
 */
export function callerMetadata(caller: Caller, method: string): Metadata {
  const { identity } = caller;
  const isAllowedNode =
    identity?.kind === 'node' && (identity.role === 'voter' || findPolicy(method)?.permission === 'read');
  const named: Caller =
    identity?.kind === 'user' || isAllowedNode
      ? caller
      : { ...caller, identity: { kind: 'user', domain: '', user: '' } };
  const metadata = new Metadata();
  for (const [name, value] of Object.entries(forwardingMetadata(named))) metadata.set(name, value);
  return metadata;
}

/** Forwards a call. If the other node fails, a read is sent to a second one, but a change is never repeated. */
export async function forwardUnary(
  upstream: Upstream,
  definition: Definition,
  call: UnaryCall<unknown>,
): Promise<unknown> {
  const method = definition.path.slice(1);
  const policy = findPolicy(method);
  const isRead = policy?.mutates === false && policy.isRoutine !== true;
  const deadline = earlierDeadline(call.deadline, deadlineIn(methodTimeoutMs(method)));
  const send = async (): Promise<unknown> => {
    const node = await upstream.find();
    return await callUnary(node.client, definition, call.request, {
      deadline,
      signal: call.signal,
      metadata: callerMetadata(call.caller, method),
      errorOf: (error) => toError(upstream, node, error, isRead),
    });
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
  await abortable<void>(signal, (resolve, reject) => {
    const metadata = callerMetadata(caller, path.slice(1));
    // Responses stay encoded, because they can be large.
    const stream = node.client.makeBidiStreamRequest(path, requestSerialize, (bytes) => bytes, metadata);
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
  });
}

function toError(upstream: Upstream, node: UpstreamNode, error: ServiceError, mayRepeat: boolean): Error {
  if (error.code === status.UNAVAILABLE) upstream.forget(node);
  const converted = toForwardingError(error);
  if (converted instanceof ForwardedRefusal) return converted;
  const why = `it did not respond to the forwarded call (${error.details})`;
  if (mayRepeat) return new NodeUnreachableError(node.name as NodeId, why);
  return new OutcomeUnknownError(`node ${node.name}: ${why}; the request may still take effect`);
}
