/** Executes the commands of the Serf agent RPC protocol. See serf-wire.md 20.3. */
import { unreachable } from '../../base/assert.ts';
import type { GossipRequest, KeyOperation } from '../../model/gossip/gossip-request.ts';
import { TAG_CLUSTER_ID, TAG_DATA_ID, TAG_ROLE, TAG_SERVICE_NAME, TAG_SET } from '../../model/gossip/tags.ts';
import type { RpcBody } from '../../wire/serf/rpc-response.ts';
import type { RpcRequest } from '../../wire/serf/rpc-request.ts';
import { agentStats } from './agent-stats.ts';
import { responseError, RPC_ERRORS } from './errors.ts';
import { rpcLogLevel } from './log-lines.ts';
import type { OpenStreams } from './open-streams.ts';
import type { RpcHost } from './rpc-host.ts';
import { compilePattern, FilterTooCostlyError, MatchBudget, TAG_FILTERS_MAX } from '../../base/pattern.ts';
import type { Member } from '../../model/gossip/member.ts';

const INTERNAL_PREFIX = '_serf_';
const PING = '_serf_ping';
const NS_PER_MS = 1e6;
/** Tags that are managed by the node itself. Changing them would disconnect the node from its cluster. */
const OWN_TAGS: readonly string[] = [TAG_SERVICE_NAME, TAG_CLUSTER_ID, TAG_ROLE, TAG_DATA_ID, TAG_SET];

type RequestOf<C extends RpcRequest['command']> = Extract<RpcRequest, { readonly command: C }>;

/**
 * Executes a request from an authenticated client. A result of `malformed` means that the connection must be closed
 * without a response, as a Serf agent does.
 */
export async function executeCommand(
  request: RpcRequest,
  host: RpcHost,
  streams: OpenStreams,
): Promise<CommandResult | 'malformed'> {
  const { handle, log } = host;
  switch (request.command) {
    case 'members':
      return { error: '', body: { kind: 'members', members: handle.view().members } };
    case 'members-filtered': {
      const { Name: name, Status: status, Tags: tags } = request.body;
      try {
        const members = filterMembers(handle.view().members, { name, status, tags });
        return members === undefined ? 'malformed' : { error: '', body: { kind: 'members', members } };
      } catch (error) {
        if (!(error instanceof FilterTooCostlyError)) throw error;
        return { error: error.message, body: { kind: 'members', members: [] } };
      }
    }
    case 'event': {
      const { Name: name, Payload: payload, Coalesce: coalesce } = request.body;
      return { error: await sendGossipRequest(host, { kind: 'userEvent', name, payload, coalesce }) };
    }
    case 'force-leave': {
      const { Node: node, Prune: prune } = request.body;
      log.note('INFO', 'agent', `Force leaving node${prune ? ' (prune)' : ''}: ${node}`);
      return { error: await sendGossipRequest(host, { kind: 'forceLeave', node, prune }) };
    }
    case 'join':
      return await join(request, host);
    case 'tags':
      return { error: await setTags(request, host) };
    case 'stream':
      return opened(streams.openEvents(request.seq, request.body.Type));
    case 'monitor': {
      const level = request.body.LogLevel.toUpperCase();
      const known = rpcLogLevel(level);
      return known === undefined
        ? { error: `Unknown log level: ${level}` }
        : opened(streams.openMonitor(request.seq, known));
    }
    case 'stop':
      streams.stop(request.body.Stop);
      return { error: '' };
    case 'query':
      return await startQuery(request, streams);
    case 'respond':
      return {
        error: await streams
          .respond(request.body.ID, request.body.Payload)
          .catch((error: unknown) => responseError(error, host)),
      };
    case 'install-key':
      return await keys(host, 'install', request.body.Key);
    case 'use-key':
      return await keys(host, 'use', request.body.Key);
    case 'remove-key':
      return await keys(host, 'remove', request.body.Key);
    case 'list-keys':
      return await keys(host, 'list', undefined);
    case 'stats':
      return { error: '', body: { kind: 'stats', groups: agentStats(handle, host.facts) } };
    case 'get-coordinate':
      return await coordinate(request, host);
    case 'leave':
      log.note('INFO', 'agent.ipc', 'Graceful leave triggered');
      host.leave();
      return { error: '', isHeld: true };
    case 'handshake':
    case 'auth':
      return { error: RPC_ERRORS.duplicateHandshake };
    default:
      return unreachable(request);
  }
}

function opened(result: string | { readonly start: () => void }): CommandResult {
  return typeof result === 'string' ? { error: result } : { error: '', after: result.start };
}

/** Performs a gossip request and returns its error message, or an empty string on success. */
async function sendGossipRequest(host: RpcHost, request: GossipRequest): Promise<string> {
  try {
    const outcome = await host.handle.gossip(request);
    return outcome.kind === 'refused' ? outcome.reason : '';
  } catch (error) {
    return responseError(error, host);
  }
}

async function join({ body }: RequestOf<'join'>, host: RpcHost): Promise<CommandResult> {
  const { handle, log, resolve } = host;
  const { Existing: existing, Replay: replay } = body;
  log.note('INFO', 'agent', `joining: [${existing.join(' ')}] replay: ${replay}`);
  // Newer clients prefix addresses with the expected node name.
  const { endpoints, failures } = await resolve(existing.map((address) => address.replace(/^[^/]*\//, '')));
  const problems = failures.map((failure) => `Failed to resolve ${failure}`);
  try {
    const count = endpoints.length === 0 ? 0 : await handle.join(endpoints, { replay });
    if (count > 0 || existing.length === 0) {
      log.note('INFO', 'agent', `joined: ${count} nodes`);
      return { error: '', body: { kind: 'join', count } };
    }
  } catch (error) {
    problems.push(`Failed to join: ${responseError(error, host)}`);
  }
  // A Serf agent formats multiple errors this way.
  const head = problems.length === 1 ? '1 error occurred:' : `${problems.length} errors occurred:`;
  const error = `${head}\n${problems.map((problem) => `\t* ${problem}\n`).join('')}\n`;
  log.note('WARN', 'agent', `error joining: ${error}`);
  return { error, body: { kind: 'join', count: 0 } };
}

async function setTags({ body }: RequestOf<'tags'>, host: RpcHost): Promise<string> {
  const changes = new Map<string, string | undefined>(body.DeleteTags.map((name) => [name, undefined]));
  for (const [name, value] of body.Tags) changes.set(name, value);
  const own = [...changes.keys()].find((name) => OWN_TAGS.includes(name));
  if (own !== undefined) return `tag ${own} is set by the node itself`;
  try {
    await host.handle.setTags(changes);
    return '';
  } catch (error) {
    return responseError(error, host);
  }
}

async function startQuery({ seq, body }: RequestOf<'query'>, streams: OpenStreams): Promise<CommandResult> {
  const { Name: name, Payload: payload, FilterNodes: nodes, FilterTags: tags, RequestAck: wantsAck } = body;
  if (name.startsWith(INTERNAL_PREFIX) && (name !== PING || payload.length > 0))
    return { error: RPC_ERRORS.internalQuery };
  const timeout = body.Timeout === 0 ? {} : { timeoutMs: body.Timeout / NS_PER_MS };
  const relayFactor = body.RelayFactor;
  return opened(await streams.startQuery(seq, { name, payload, nodes, tags, wantsAck, relayFactor, ...timeout }));
}

async function keys(host: RpcHost, operation: KeyOperation, key: string | undefined): Promise<CommandResult> {
  const none: RpcBody = {
    kind: 'keys',
    result: { messages: new Map(), keys: undefined, members: 0, failures: 0, responses: 0 },
  };
  try {
    const outcome = await host.handle.gossip({ kind: 'keys', operation, ...(key === undefined ? {} : { key }) });
    if (outcome.kind === 'refused') return { error: outcome.reason, body: none };
    if (outcome.kind !== 'keys') return { error: `unexpected gossip response ${outcome.kind}`, body: none };
    const { members, failures, responses, messages } = outcome;
    const result = { members, failures, responses, messages, keys: operation === 'list' ? outcome.keys : undefined };
    return { error: keysError(result), body: { kind: 'keys', result } };
  } catch (error) {
    return { error: responseError(error, host), body: none };
  }
}

/** Returns the same error messages as Serf's key manager. */
function keysError(result: {
  readonly members: number;
  readonly failures: number;
  readonly responses: number;
}): string {
  const { members, failures, responses } = result;
  if (failures > 0) return `${failures}/${members} nodes reported failure`;
  return responses === members ? '' : `${responses}/${members} nodes reported success`;
}

async function coordinate({ body }: RequestOf<'get-coordinate'>, host: RpcHost): Promise<CommandResult> {
  const unknown: RpcBody = { kind: 'coordinate', coordinate: undefined };
  try {
    const outcome = await host.handle.gossip({ kind: 'coordinate', node: body.Node });
    if (outcome.kind === 'refused') return { error: outcome.reason, body: unknown };
    const known = outcome.kind === 'coordinate' ? outcome.coordinate : undefined;
    return { error: '', body: { kind: 'coordinate', coordinate: known } };
  } catch (error) {
    return { error: responseError(error, host), body: unknown };
  }
}

interface MemberFilter {
  readonly name: string;
  readonly status: string;
  /** The expressions by tag name. A missing tag is treated as an empty string. */
  readonly tags: ReadonlyMap<string, string>;
}

/**
 * Implements the filters of `members-filtered`, which are regular expressions that must match the whole name, status or
 * tag value. See serf-wire.md 20.3. Returns the matching members, or undefined if an expression is invalid or
 * there are too many. Throws {@link FilterTooCostlyError}.
 */
function filterMembers<M extends Member>(members: readonly M[], { name, status, tags }: MemberFilter): M[] | undefined {
  if (tags.size > TAG_FILTERS_MAX) return undefined;
  const budget = new MatchBudget();
  const byName = compileOptional(name, budget);
  const byStatus = compileOptional(status, budget);
  const byTags = [...tags].map(([tag, expression]) => ({ tag, matches: anchored(expression, budget) }));
  if (byName === undefined || byStatus === undefined) return undefined;
  if (byTags.some(({ matches }) => matches === undefined)) return undefined;
  return members.filter(
    (member) =>
      byName(member.name) &&
      byStatus(member.status) &&
      byTags.every(({ tag, matches }) => matches?.(member.tags.get(tag) ?? '')),
  );
}

function compileOptional(expression: string, budget: MatchBudget): ((text: string) => boolean) | undefined {
  return expression === '' ? () => true : anchored(expression, budget);
}

function anchored(expression: string, budget: MatchBudget): ((text: string) => boolean) | undefined {
  // As in a Serf agent, the anchors are added without grouping, so `a|b` means `^a` or `b$`.
  return compilePattern(`^${expression}$`, budget);
}

export interface CommandResult {
  readonly error: string;
  /** The response body. If a command has one, it is sent even with an error, because Serf's client always reads it. */
  readonly body?: RpcBody;
  /** Called after the response has been written. */
  readonly after?: () => void;
  /** Whether to close the connection after the response. */
  readonly isLast?: boolean;
  /** Whether to delay the response until the node has left. */
  readonly isHeld?: boolean;
}
