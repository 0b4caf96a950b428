/** Implements the methods of funk.v1.Node that act through gossip. */
import { isSecretDomain } from '../../../model/security/identity.ts';
import type { ServerWritableStream } from '@grpc/grpc-js';
import { RefusedError } from '../../../api/handle-errors.ts';
import { InvalidRequestError } from '../../../api/management/errors.ts';
import { runQuery } from '../../../api/query-call.ts';
import type { ForceLeaveRequest__Output } from '../../../gen/funk/v1/ForceLeaveRequest.ts';
import type { ForceLeaveResponse } from '../../../gen/funk/v1/ForceLeaveResponse.ts';
import type { JoinRequest__Output } from '../../../gen/funk/v1/JoinRequest.ts';
import type { JoinResponse } from '../../../gen/funk/v1/JoinResponse.ts';
import type { ManageKeysRequest__Output } from '../../../gen/funk/v1/ManageKeysRequest.ts';
import type { ManageKeysResponse } from '../../../gen/funk/v1/ManageKeysResponse.ts';
import type { QueryRequest__Output } from '../../../gen/funk/v1/QueryRequest.ts';
import type { QueryResponse } from '../../../gen/funk/v1/QueryResponse.ts';
import type { RoundTripRequest__Output } from '../../../gen/funk/v1/RoundTripRequest.ts';
import type { RoundTripResponse } from '../../../gen/funk/v1/RoundTripResponse.ts';
import type { SendEventRequest__Output } from '../../../gen/funk/v1/SendEventRequest.ts';
import type { SendEventResponse } from '../../../gen/funk/v1/SendEventResponse.ts';
import type { KeyOperation, QueryParameters } from '../../../model/gossip/gossip-request.ts';
import { requireAddresses } from '../arguments.ts';
import type { HandlerContext } from '../rpc.ts';
import type { UnaryCall } from '../unary-call.ts';

/** Implements funk.v1 Join, which makes this node join gossip at the given addresses. */
export async function join(context: HandlerContext, call: UnaryCall<JoinRequest__Output>): Promise<JoinResponse> {
  const addresses = requireAddresses(call.request.addresses);
  const responded = await context.handle.join(addresses, { signal: call.signal });
  return { nodeId: context.handle.view().id, answered: responded };
}

/** Implements funk.v1 ForceLeave, which marks a failed member as having left. Any node can serve it, in any state. */
export async function forceLeave(
  { handle }: HandlerContext,
  { request, signal }: UnaryCall<ForceLeaveRequest__Output>,
): Promise<ForceLeaveResponse> {
  const { name: node, prune } = request;
  if (!handle.view().members.some(({ name }) => name === node))
    throw new InvalidRequestError(
      node === '' ? 'the request does not specify a member' : `${node} is not a known gossip member`,
    );
  const outcome = await handle.gossip({ kind: 'forceLeave', node, prune }, { signal });
  if (outcome.kind === 'refused') throw new RefusedError(outcome.reason);
  return { nodeId: handle.view().id };
}

/** Implements funk.v1 SendEvent, which sends a user event to every member. Any node can serve it, in any state. */
export async function sendEvent(
  { handle }: HandlerContext,
  { request, signal }: UnaryCall<SendEventRequest__Output>,
): Promise<SendEventResponse> {
  const { name, payload, coalesce } = request;
  const outcome = await handle.gossip({ kind: 'userEvent', name, payload, coalesce }, { signal });
  if (outcome.kind === 'refused') throw new RefusedError(outcome.reason);
  return { nodeId: handle.view().id };
}

/**
 * Implements funk.v1 Query, which sends a query from this node and streams its acks and responses as they arrive. The
 * stream ends when the query times out or the caller disconnects. A query produces only a few small responses, so they
 * are written as they arrive, without flow control.
 */
export async function query(
  { handle }: HandlerContext,
  call: ServerWritableStream<QueryRequest__Output, QueryResponse>,
  signal: AbortSignal,
): Promise<void> {
  const responses = runQuery(handle, toQueryParameters(call.request), { signal });
  for (;;) {
    const { done, value } = await responses.next();
    if (done === true) {
      call.write({ end: value });
      return;
    }
    const { from } = value;
    call.write(value.kind === 'ack' ? { ack: { from } } : { response: { from, payload: Buffer.from(value.payload) } });
  }
}

function toQueryParameters(request: QueryRequest__Output): QueryParameters {
  const { name, payload, nodes, tags, wantsAck, relayFactor, timeoutMs } = request;
  return {
    name,
    payload,
    nodes,
    tags: new Map(tags.map((tag) => [tag.name, tag.value])),
    wantsAck,
    relayFactor,
    ...(timeoutMs === 0 ? {} : { timeoutMs }),
  };
}

const OPERATIONS: readonly KeyOperation[] = ['install', 'use', 'remove', 'list'];

/**
 * Implements funk.v1 ManageKeys, which manages the gossip keys of all members in one operation. Any node can serve it,
 * in any state.
 */
export async function manageKeys(
  context: HandlerContext,
  call: UnaryCall<ManageKeysRequest__Output>,
): Promise<ManageKeysResponse> {
  const { handle, identity } = context;
  const operation = OPERATIONS.find((known) => known === call.request.operation);
  if (operation === undefined) throw new InvalidRequestError(`the operation must be one of ${OPERATIONS.join(', ')}`);
  // A restarted node would derive the previous key again, and could not rejoin.
  if (operation !== 'list' && isSecretDomain(identity?.material.domain))
    throw new RefusedError(
      'this cluster derives its gossip key from its secret: follow "Changing the secret" in docs/guides/security.md',
    );
  const { key, relayFactor } = call.request;
  const request = { kind: 'keys', operation, relayFactor, ...(key === '' ? {} : { key }) } as const;
  const outcome = await handle.gossip(request, { signal: call.signal });
  if (outcome.kind === 'refused') throw new RefusedError(outcome.reason);
  if (outcome.kind !== 'keys') throw new RefusedError('this node does not manage gossip keys');
  const { members, responses, failures, messages, keys, primaryKeys } = outcome;
  const counts = (of: ReadonlyMap<string, number>): { key: string; members: number }[] =>
    [...of].map(([name, count]) => ({ key: name, members: count }));
  return {
    nodeId: handle.view().id,
    members,
    responses,
    failures,
    messages: [...messages].map(([node, text]) => ({ nodeId: node, text })),
    keys: counts(keys),
    primaryKeys: counts(primaryKeys),
  };
}

/**
 * Implements funk.v1 RoundTrip, which estimates the round-trip time between two members from their network coordinates.
 */
export async function roundTrip(
  { handle }: HandlerContext,
  { request, signal }: UnaryCall<RoundTripRequest__Output>,
): Promise<RoundTripResponse> {
  const { from } = request;
  // The name is not validated as a node ID, because Serf agents can have any name.
  if (from === '') throw new InvalidRequestError('the request does not specify a member');
  const to = request.to === '' ? handle.view().id : request.to;
  const outcome = await handle.gossip({ kind: 'roundTrip', from, to }, { signal });
  if (outcome.kind === 'roundTrip') return { from, to, seconds: outcome.seconds };
  throw new RefusedError(outcome.kind === 'refused' ? outcome.reason : 'this node does not estimate round-trip times');
}
