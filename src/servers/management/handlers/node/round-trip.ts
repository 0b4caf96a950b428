/**
 * Implements funk.v1 RoundTrip, which estimates the round-trip time between two members from their network coordinates.
 */
import type { RoundTripRequest__Output } from '../../../../gen/funk/v1/RoundTripRequest.ts';
import type { RoundTripResponse } from '../../../../gen/funk/v1/RoundTripResponse.ts';
import { RefusedError } from '../../../../api/handle-errors.ts';
import { InvalidRequestError } from '../../../../api/management/errors.ts';
import type { HandlerContext, UnaryCall } from '../../rpc.ts';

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
