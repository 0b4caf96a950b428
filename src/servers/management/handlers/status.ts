/** Implements the methods of funk.v1.Node that describe this node and the members that it sees. */
import type { GetStatusRequest__Output } from '../../../gen/funk/v1/GetStatusRequest.ts';
import type { GetStatusResponse } from '../../../gen/funk/v1/GetStatusResponse.ts';
import type { ListEndpointsRequest__Output } from '../../../gen/funk/v1/ListEndpointsRequest.ts';
import type { ListEndpointsResponse } from '../../../gen/funk/v1/ListEndpointsResponse.ts';
import type { ListMembersRequest__Output } from '../../../gen/funk/v1/ListMembersRequest.ts';
import type { ListMembersResponse } from '../../../gen/funk/v1/ListMembersResponse.ts';
import { packageVersion } from '../../../io/package-version.ts';
import { SystemClock } from '../../../io/system-clock.ts';
import { exchangeProgress } from '../../../io/tls/authority-exchange.ts';
import { certificateTime } from '../../../io/tls/certificate-time.ts';
import { memberFactsOf } from '../../../model/health/member-facts.ts';
import { observedFindings } from '../../../model/health/verdict.ts';
import type { NodeId } from '../../../model/ids.ts';
import { lookUpEndpoints } from '../endpoint-directory.ts';
import { memberMessages, statusMessage } from '../node-messages.ts';
import type { HandlerContext, UnaryCall } from '../rpc.ts';
import { compilePattern, PATTERN_LENGTH_MAX } from '../../../base/pattern.ts';
import type { Member } from '../../../gen/funk/v1/Member.ts';
import { InvalidRequestError } from '../../../api/management/errors.ts';

/** Implements funk.v1 GetStatus, which returns this node's status in any state. */
export async function getStatus(
  context: HandlerContext,
  call: UnaryCall<GetStatusRequest__Output>,
): Promise<GetStatusResponse> {
  if (call.request.probe) await context.probePeers?.();
  const { handle, identity, securing, store, issuer } = context;
  const nowMs = new SystemClock().wall();
  const own = { version: packageVersion(), loopDelayMs: handle.stats().loop.delayP99Ms, nowMs };
  const view = handle.view();
  const problems = observedFindings(memberFactsOf(view)).map(({ text, advice }) => `${text} ${advice}`);
  const status = { ...statusMessage(view, handle.now()), ...own, problems };
  if (identity === undefined) return { status, yourAddress: call.caller.address };
  const { leftMs: certificateEndsInMs, isOverdue } = certificateTime(identity.material, nowMs);
  const certificate = { certificateEndsInMs, certificateIsOverdue: isOverdue };
  const notReady = securing?.notReady;
  const changeover = notReady && { securing: { notReady: [...notReady] } };
  const exchange = store?.auth.exchange;
  const isRemoved = (node: NodeId): boolean => issuer?.isRemoved(node) === true;
  const waitingFor = exchange && exchangeProgress(exchange, handle.view().members, isRemoved).waitingFor;
  const authority = { authorityPhase: exchange?.phase ?? '', authorityWaitingFor: [...(waitingFor ?? [])] };
  return { status: { ...status, ...certificate, ...changeover, ...authority }, yourAddress: call.caller.address };
}

/** Implements funk.v1 ListMembers, which returns the members as this node sees them. */
export function listMembers(context: HandlerContext, call: UnaryCall<ListMembersRequest__Output>): ListMembersResponse {
  const isWanted = memberFilter(call.request);
  const view = context.handle.view();
  return {
    nodeId: view.id,
    leaderId: view.leader ?? '',
    members: memberMessages(view, context.handle.now()).filter(isWanted),
  };
}

/** Implements funk.v1 ListEndpoints, which returns the members' published endpoints and their aliases. */
export function listEndpoints(
  context: HandlerContext,
  call: UnaryCall<ListEndpointsRequest__Output>,
): ListEndpointsResponse {
  const view = context.handle.view();
  const { filter, includeInactive } = call.request;
  const entries = lookUpEndpoints(view.members, { fragment: filter, members: includeInactive ? 'all' : 'alive' });
  return {
    nodeId: view.id,
    endpoints: entries.map((entry) => ({
      nodeId: entry.node,
      service: entry.service,
      name: entry.name,
      address: entry.address,
      aliasOf: entry.aliasOf,
      serfState: entry.status,
      health: entry.health,
    })),
  };
}

type Test = (text: string) => boolean;

/**
 * The maximum number of tag filters. It is limited because each expression is compiled and matched against every
 * member, which blocks the event loop.
 */
const TAG_FILTERS_MAX = 64;

/**
 * Filters members by regular expressions for name, status and tags. As in Serf, an expression must match the whole
 * value. Creates a filter from a request. An empty expression matches everything.
 *
 * @throws {InvalidRequestError} if an expression is invalid.
 */
function memberFilter({ name, status, tags }: ListMembersRequest__Output): (member: Member) => boolean {
  if (tags.length > TAG_FILTERS_MAX)
    throw new InvalidRequestError(`a request may filter by at most ${TAG_FILTERS_MAX} tags`);
  const isNamed = compileFullMatch('name', name);
  const isInState = compileFullMatch('status', status);
  const wanted = tags.map((tag) => [tag.name, compileFullMatch(`tag ${tag.name}`, tag.value)] as const);
  return (member) =>
    isNamed(member.name ?? '') &&
    isInState(member.serfState ?? '') &&
    wanted.every(([tag, fits]) => fits(member.tags?.find((held) => held.name === tag)?.value ?? ''));
}

/**
 * Compiles an expression that must match the whole value. Expressions are untrusted input, so they are matched without
 * backtracking.
 */
function compileFullMatch(what: string, expression: string): Test {
  if (expression === '') return () => true;
  const test = compilePattern(`^(?:${expression})$`);
  if (test !== undefined) return test;
  throw new InvalidRequestError(
    `the filter for ${what} must be an RE2 regular expression of at most ` +
      `${PATTERN_LENGTH_MAX} characters: ${expression}`,
  );
}
