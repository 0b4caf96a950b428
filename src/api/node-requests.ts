/** Defines the input, response and validation for each type of request to a node. */
import {
  type ArgumentChecks,
  bytes,
  checkCall,
  type Check,
  fields,
  kind,
  kinds,
  listOf,
  mapOf,
  milliseconds,
  oneOf,
  optional,
  text,
  booleanValue,
  signal,
} from '../base/arguments.ts';
import { optionFields } from '../io/option-fields.ts';
import type { Backup } from '../model/cluster/backup.ts';
import type { Endpoint } from '../model/endpoint.ts';
import type { GossipOutcome, GossipRequest } from '../model/gossip/gossip-request.ts';
import { isNodeId, type NodeId } from '../model/ids.ts';
import { isRuleTarget } from '../model/shards/node-selector.ts';
import type { ShardPlanReport, ShardSettingsChange, ShardWhatIf } from '../model/shards/shard-plan.ts';
import type { ShardSettings } from '../model/shards/shard-settings.ts';
import type { TimingChange } from '../model/cluster/timing.ts';
import { checkTagChange, count, endpoint, number, timingChange } from './shared-checks.ts';

export interface PermitRequest {
  /** The name of the holder, from 1 to 64 bytes long. The same name is needed to release the permit. */
  readonly holder: string;
  /**
   * The node to restart. The permit is released automatically when the node has restarted and the cluster is healthy.
   */
  readonly node: NodeId;
  /**
   * How long the permit is valid, in milliseconds, from 1 second to 24 hours. A leader that has restarted in the
   * meantime counts from its start.
   */
  readonly leaseMs: number;
}

/** The requests that a node accepts. The methods of `NodeHandle` document what each one does. */
export interface NodeRequests {
  join(input: { readonly addresses: readonly Endpoint[]; readonly replay: boolean }): number;
  setTags(input: { readonly tags: ReadonlyMap<string, string | undefined> }): void;
  gossip(input: { readonly request: GossipRequest }): GossipOutcome;
  addNode(input: { readonly node: NodeId }): void;
  /** `by` is the user who requested the removal, which is reported to the removed node. */
  removeNode(input: { readonly node: NodeId; readonly by?: string | undefined }): void;
  /** `to` is the voter that should become the leader. If it is omitted, the leader chooses one. */
  stepDown(input: { readonly to?: NodeId | undefined }): void;
  drain(input: object): void;
  /** Drains a node that is about to stop. The move cap does not apply, and the node is not listed as drained. */
  drainToStop(input: object): void;
  undrain(input: object): void;
  /** Begins a stop, and responds once the node no longer serves shards. Only `FunkNode.stop` may send it. */
  stopServing(input: object): void;
  /** Announces the connections that are closed when this process has ended. Only an exiting process may send it. */
  exit(input: { readonly connections: readonly string[] }): void;
  takePermit(input: PermitRequest): void;
  releasePermit(input: { readonly holder: string }): void;
  pause(input: { readonly holder: string; readonly reason: string; readonly forMs: number }): void;
  resume(input: { readonly holder: string }): void;
  setTiming(input: { readonly change: TimingChange }): void;
  planShards(input: { readonly question: ShardWhatIf }): ShardPlanReport;
  configureShards(input: { readonly change: ShardSettingsChange }): ShardSettings;
  copy(input: object): Backup;
}

export type RequestName = keyof NodeRequests;
export type RequestInput<Name extends RequestName> = Parameters<NodeRequests[Name]>[0];
export type RequestResult<Name extends RequestName> = ReturnType<NodeRequests[Name]>;

const nodeId: Check = kind(
  'a node id (1 to 64 letters, digits, "-", "." and "_")',
  (value) => typeof value === 'string' && isNodeId(value),
);

/** The checks for the parameters of an outgoing query, which stays open for `timeoutMs`. */
export const queryParameters: ArgumentChecks = {
  nodes: optional(listOf(text)),
  tags: optional(mapOf(text)),
  wantsAck: optional(booleanValue),
  relayFactor: optional(count),
  timeoutMs: optional(milliseconds),
};

/** Other fields are allowed, because the methods that call `ask` pass on their own options. */
const callOptions: Check = optional(fields({ signal: optional(signal) }));

const gossipRequest: Check = kinds({
  forceLeave: fields({ node: text, prune: booleanValue }),
  userEvent: fields({ name: text, payload: bytes, coalesce: booleanValue }),
  query: fields({ query: count, parameters: fields({ name: text, payload: bytes, ...queryParameters }) }),
  closeQuery: fields({ query: count }),
  respond: fields({ token: count, payload: bytes }),
  keys: fields({
    operation: oneOf('install', 'use', 'remove', 'list'),
    key: optional(text),
    relayFactor: optional(count),
  }),
  roundTrip: fields({ from: text, to: optional(text) }),
  coordinate: fields({ node: text }),
});

const shards = { from: count, to: count };
const rules: Check = optional(listOf(fields({ ...shards, node: nodeId })));
const ruleTarget: Check = kind('a node id or a selector', (value) => typeof value === 'string' && isRuleTarget(value));
const avoidRules: Check = optional(listOf(fields({ ...shards, node: ruleTarget })));
const nodes: Check = listOf(nodeId);
const settingsChange: Check = optionFields({
  balance: optional(oneOf('count', 'load')),
  replicas: optional(count),
  moveCap: optional(count),
  workerQuarantineMs: optional(count),
  nodeWeights: optional(mapOf(optional(number))),
  shardCosts: optional(listOf(fields({ ...shards, cost: number }))),
  unpin: optional(listOf(fields(shards))),
  pin: rules,
  unavoid: avoidRules,
  avoid: avoidRules,
  include: optional(nodes),
  exclude: optional(nodes),
  resize: optional(kinds({ begin: fields({ to: count }), done: fields({}), abort: fields({}) })),
});

const tagChange: Check = (value, name) => {
  if (value instanceof Map) checkTagChange(value.keys(), (key) => value.get(key));
  mapOf(optional(text))(value, name);
};

/** The checks for each request's input. */
const INPUTS: Readonly<Record<RequestName, ArgumentChecks>> = {
  join: { addresses: listOf(endpoint), replay: booleanValue },
  setTags: { tags: tagChange },
  gossip: { request: gossipRequest },
  addNode: { node: nodeId },
  removeNode: { node: nodeId, by: optional(text) },
  stepDown: { to: optional(nodeId) },
  drain: {},
  drainToStop: {},
  undrain: {},
  stopServing: {},
  exit: { connections: listOf(text) },
  takePermit: { holder: text, node: nodeId, leaseMs: count },
  releasePermit: { holder: text },
  pause: { holder: text, reason: text, forMs: count },
  resume: { holder: text },
  setTiming: { change: timingChange },
  planShards: { question: fields({ without: nodes, joined: nodes, change: settingsChange }) },
  configureShards: { change: settingsChange },
  copy: {},
};
const requestName: Check = oneOf(...Object.keys(INPUTS));

/**
 * Validates the input, and returns a copy that contains only the request's fields.
 * @throws {InvalidArgumentError} If a field is invalid. The message names the field.
 */
export function checkedInput<Name extends RequestName>(
  name: Name,
  input: RequestInput<Name>,
  options: unknown,
): RequestInput<Name> {
  checkCall({ name: requestName, [name]: fields({}), options: callOptions }, name, input, options);
  const checks = INPUTS[name];
  const checked = Object.fromEntries(
    Object.keys(checks).map((field): [string, unknown] => [field, Reflect.get(input, field)]),
  );
  checkCall(checks, ...Object.values(checked));
  return checked as RequestInput<Name>;
}
