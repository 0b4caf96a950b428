/** Implements the methods of funk.v1.Node that describe this node and the members that it sees. */
import type { GetStatusRequest__Output } from '../../../gen/funk/v1/GetStatusRequest.ts';
import type { GetStatusResponse } from '../../../gen/funk/v1/GetStatusResponse.ts';
import type { ListEndpointsRequest__Output } from '../../../gen/funk/v1/ListEndpointsRequest.ts';
import type { ListEndpointsResponse } from '../../../gen/funk/v1/ListEndpointsResponse.ts';
import type { ListMembersRequest__Output } from '../../../gen/funk/v1/ListMembersRequest.ts';
import type { ListMembersResponse } from '../../../gen/funk/v1/ListMembersResponse.ts';
import { packageVersion } from '../../../io/package-version.ts';
import { SystemClock } from '../../../io/system-clock.ts';
import { rotationProgress } from '../../../io/tls/ca-rotation.ts';
import { certificateTime } from '../../../io/tls/certificate-time.ts';
import { memberFactsOf } from '../../../model/health/member-facts.ts';
import { observedProblems } from '../../../model/health/verdict.ts';
import type { NodeId } from '../../../model/ids.ts';
import { lookUpEndpoints } from '../../../model/gossip/endpoint-directory.ts';
import { atNode } from '../leader-forwarder.ts';
import { loadProtos } from '../../../api/management/protos.ts';
import { memberMessages, statusMessage } from '../node-messages.ts';
import type { HandlerContext } from '../rpc.ts';
import { AGES_VALID_MS, SharedResponses, withOwnFields } from '../shared-responses.ts';
import type { Status } from '../../../gen/funk/v1/Status.ts';
import type { NodeView } from '../../../model/node/node-view.ts';
import {
  compilePattern,
  FilterTooCostlyError,
  MatchBudget,
  PATTERN_LENGTH_MAX,
  TAG_FILTERS_MAX,
} from '../../../base/pattern.ts';
import type { Member } from '../../../gen/funk/v1/Member.ts';
import { BusyError } from '../../../api/kv/kv-errors.ts';
import { InvalidRequestError } from '../../../api/management/errors.ts';
import type { UnaryCall } from '../unary-call.ts';

/** A status has the node's clock, so it is shared only briefly. */
const STATUS_VALID_MS = 10;
/** Anyone may request a status, and each call for another node's opens a connection. `funkctl check` makes 32 at once. */
const FORWARDED_MAX = 64;
const FORWARDED: WeakMap<HandlerContext['handle'], { count: number }> = new WeakMap();

/** The view's other objects are created for every view. They depend on the log, or change with the node's state. */
function statusSources(view: NodeView): unknown[] {
  const { members, configuration, shardMap, waiting } = view;
  const scalars = Object.values(view).map((value: unknown) => typeof value === 'object' || value);
  return [members, configuration, shardMap, waiting?.reason, ...scalars];
}

const STATUSES: SharedResponses<GetStatusResponse> = new SharedResponses(statusSources, STATUS_VALID_MS);
const MEMBERS: SharedResponses<ListMembersResponse> = new SharedResponses(
  ({ members, configuration, leader, role, isRemoved }) => [members, configuration, leader, role, isRemoved],
  AGES_VALID_MS,
);
const ENDPOINTS: SharedResponses<ListEndpointsResponse> = new SharedResponses(({ members }) => [members]);

/** Implements funk.v1 GetStatus, which returns a node's status in any state. */
export function getStatus(
  context: HandlerContext,
  call: UnaryCall<GetStatusRequest__Output>,
): GetStatusResponse | Promise<GetStatusResponse> {
  return call.request.nodeId === '' ? localStatus(context, call) : forwardedStatus(context, call);
}

async function forwardedStatus(
  context: HandlerContext,
  call: UnaryCall<GetStatusRequest__Output>,
): Promise<GetStatusResponse> {
  const pending = FORWARDED.getOrInsert(context.handle, { count: 0 });
  if (pending.count >= FORWARDED_MAX)
    throw new BusyError(`${FORWARDED_MAX} calls for other nodes' statuses are pending`);
  pending.count += 1;
  try {
    const here = async (): Promise<GetStatusResponse> => await localStatus(context, call);
    const response = await atNode<GetStatusRequest__Output, GetStatusResponse>(
      context,
      call,
      loadProtos().node.GetStatus,
      here,
    );
    return { ...response, yourAddress: call.caller.address };
  } finally {
    pending.count -= 1;
  }
}

function localStatus(
  context: HandlerContext,
  call: UnaryCall<GetStatusRequest__Output>,
): GetStatusResponse | Promise<GetStatusResponse> {
  const probing = call.request.probe ? context.probePeers?.() : undefined;
  return probing === undefined ? currentStatus(context, call) : probing.then(() => currentStatus(context, call));
}

function currentStatus(context: HandlerContext, call: UnaryCall<GetStatusRequest__Output>): GetStatusResponse {
  const common = STATUSES.get(context.handle, context.identity?.version, (view) => ({
    status: ownStatus(context, view),
  }));
  return withOwnFields(common, { yourAddress: call.caller.address });
}

function ownStatus({ handle, identity, securing, store, issuer }: HandlerContext, view: NodeView): Status {
  const nowMs = new SystemClock().wall();
  const own = { version: packageVersion(), loopDelayMs: handle.stats().loop.delayP99Ms, nowMs };
  const problems = observedProblems(memberFactsOf(view));
  const status = { ...statusMessage(view, handle.now()), ...own, problems };
  if (identity === undefined) return status;
  const { leftMs: certificateEndsInMs, isOverdue, lifetimeMs, expiringCa } = certificateTime(identity.material, nowMs);
  const certificate = {
    certificateEndsInMs,
    certificateIsOverdue: isOverdue,
    certificateLifetimeMs: lifetimeMs,
    expiringCa,
  };
  const notReady = securing?.notReady;
  const changeover = notReady && { securing: { notReady: [...notReady] } };
  const caRotation = store?.auth.caRotation;
  const isRemoved = (node: NodeId): boolean => issuer?.isRemoved(node) === true;
  const waitingFor = caRotation && rotationProgress(caRotation, view.members, isRemoved).waitingFor;
  const authority = { authorityPhase: caRotation?.phase ?? '', authorityWaitingFor: [...(waitingFor ?? [])] };
  return { ...status, ...certificate, ...changeover, ...authority };
}

/** Implements funk.v1 ListMembers, which returns the members as this node sees them. */
export function listMembers(context: HandlerContext, call: UnaryCall<ListMembersRequest__Output>): ListMembersResponse {
  return MEMBERS.get(context.handle, call.request, (view) => ({
    nodeId: view.id,
    leaderId: view.leader ?? '',
    members: filterMembers(memberMessages(view, context.handle.now()), call.request),
  }));
}

/** Implements funk.v1 ListEndpoints, which returns the members' published endpoints and their aliases. */
export function listEndpoints(
  context: HandlerContext,
  call: UnaryCall<ListEndpointsRequest__Output>,
): ListEndpointsResponse {
  return ENDPOINTS.get(context.handle, call.request, (view) => endpointList(view, call.request));
}

function endpointList(
  view: NodeView,
  { filter, includeInactive }: ListEndpointsRequest__Output,
): ListEndpointsResponse {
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

function filterMembers(members: readonly Member[], request: ListMembersRequest__Output): Member[] {
  try {
    return members.filter(memberFilter(request));
  } catch (error) {
    throw error instanceof FilterTooCostlyError ? new InvalidRequestError(error.message) : error;
  }
}

/**
 * Filters members by regular expressions for name, status and tags. As in Serf, an expression must match the whole
 * value. Creates a filter from a request. An empty expression matches everything.
 *
 * @throws {InvalidRequestError} if an expression is invalid.
 */
function memberFilter({ name, status, tags }: ListMembersRequest__Output): (member: Member) => boolean {
  if (tags.length > TAG_FILTERS_MAX)
    throw new InvalidRequestError(`a request may filter by at most ${TAG_FILTERS_MAX} tags`);
  const budget = new MatchBudget();
  const isNamed = compileFullMatch('name', name, budget);
  const isInState = compileFullMatch('status', status, budget);
  const wanted = tags.map((tag) => [tag.name, compileFullMatch(`tag ${tag.name}`, tag.value, budget)] as const);
  return (member) =>
    isNamed(member.name ?? '') &&
    isInState(member.serfState ?? '') &&
    wanted.every(([tag, fits]) => fits(member.tags?.find((held) => held.name === tag)?.value ?? ''));
}

/**
 * Compiles an expression that must match the whole value. Expressions are untrusted input, so they are matched without
 * backtracking.
 */
function compileFullMatch(what: string, expression: string, budget: MatchBudget): Test {
  if (expression === '') return () => true;
  const test = compilePattern(`^(?:${expression})$`, budget);
  if (test !== undefined) return test;
  throw new InvalidRequestError(
    `the filter for ${what} must be an RE2 regular expression of at most ` +
      `${PATTERN_LENGTH_MAX} characters: ${expression}`,
  );
}
