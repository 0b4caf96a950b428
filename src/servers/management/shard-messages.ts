/** Pure functions that convert shard placement settings and plans to and from `funk.v1` messages. */
import type { PlanShardsResponse } from '../../gen/funk/v1/PlanShardsResponse.ts';
import type { ShardSettings as SettingsMessage } from '../../gen/funk/v1/ShardSettings.ts';
import type { ShardSettingsChange__Output } from '../../gen/funk/v1/ShardSettingsChange.ts';
import { factsOfMembers } from '../../model/health/cluster-facts.ts';
import { placementConditions } from '../../model/health/rules.ts';
import { describeCauses } from '../../model/health/verdict.ts';
import { placementOf, unmetRules } from '../../model/health/unmet-rules.ts';
import type { NodeId } from '../../model/ids.ts';
import { compileSelector, SELECTOR_BYTES_MAX, selectorId, selectorText } from '../../model/shards/node-selector.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import type { ShardPlanReport, ShardResize, ShardSettingsChange } from '../../model/shards/shard-plan.ts';
import type { ShardRule, ShardSettings } from '../../model/shards/shard-settings.ts';
import { requireNodeId } from './arguments.ts';
import { InvalidRequestError } from '../../api/management/errors.ts';

export function settingsMessage(settings: ShardSettings): SettingsMessage {
  return {
    version: settings.version,
    replicas: settings.replicas,
    moveCap: settings.moveCap,
    workerQuarantineMs: settings.workerQuarantineMs,
    nodeWeights: [...settings.nodeWeights].map(([nodeId, weight]) => ({ nodeId, weight })),
    shardCosts: [...settings.shardCosts],
    pins: settings.pins.map(ruleMessage),
    avoided: settings.avoided.map(ruleMessage),
    excluded: [...settings.excluded],
    nextShardCount: settings.nextShardCount,
    balance: settings.balance ?? 'count',
  };
}

/** Describes the rules that cannot be met after a change, and the change's selectors that have no effect. */
export function ruleWarnings(
  view: NodeView,
  settings: ShardSettings,
  { avoid = [], include }: ShardSettingsChange,
): string[] {
  const placement = placementOf(view, settings, include);
  if (placement === undefined) return [];
  const members = view.members.map(({ name, tags }) => ({ node: name as NodeId, tags }));
  const unused = [...new Set(avoid.map(({ node }) => node))].flatMap((id) => {
    const text = selectorText(id);
    // If `disk!=ssd` matches no node, they all have that tag, so it is not mistyped.
    if (text === undefined || text.includes('!=') || members.some(compileSelector(id, 'standby'))) return [];
    return [`No node matches ${text}. The rule takes effect when one does.`];
  });
  // The active map does not reflect the change yet.
  const unmet = unmetRules({ ...placement, placed: undefined });
  const findings = describeCauses(placementConditions(unmet), factsOfMembers([]));
  return [...findings.map(({ text, advice }) => `${text} ${advice}`), ...unused];
}

export function planMessage(report: ShardPlanReport, leaderId: NodeId): PlanShardsResponse {
  const { settings, nodes, moves, notes, ...numbers } = report;
  return {
    ...numbers,
    leaderId,
    settings: settingsMessage(settings),
    nodes: nodes.map(({ node, ...rest }) => ({ nodeId: node, ...rest })),
    moves: moves.map(({ examples, ...rest }) => ({ ...rest, examples: [...examples] })),
    notes: [...notes],
  };
}

/** Parses a settings change. Throws {@link InvalidRequestError} if it is malformed. The leader validates the values. */
export function parseSettingsChange(message: ShardSettingsChange__Output | null): ShardSettingsChange {
  if (message === null) return {};
  const { balance } = message;
  if (balance !== '' && balance !== 'count' && balance !== 'load')
    throw new InvalidRequestError(`balance must be "count" or "load", not "${balance}"`);
  return {
    ...(balance !== '' && { balance }),
    ...(message.replicas !== undefined && { replicas: message.replicas }),
    ...(message.moveCap !== undefined && { moveCap: message.moveCap }),
    ...(message.workerQuarantineMs !== undefined && { workerQuarantineMs: message.workerQuarantineMs }),
    nodeWeights: new Map(
      message.nodeWeights.map(({ nodeId, weight }) => [requireNodeId(nodeId), weight === 0 ? undefined : weight]),
    ),
    shardCosts: message.shardCosts,
    pin: message.pin.map(parseShardRule),
    unpin: message.unpin,
    avoid: message.avoid.map(parseAvoidRule),
    unavoid: message.unavoid.map(parseAvoidRule),
    exclude: message.exclude.map(requireNodeId),
    include: message.include.map(requireNodeId),
    ...(message.resize !== '' && { resize: parseResize(message) }),
  };
}

function parseResize({ resize, resizeTo }: ShardSettingsChange__Output): ShardResize {
  if (resize === 'begin') return { kind: 'begin', to: resizeTo };
  if (resize === 'done' || resize === 'abort') return { kind: resize };
  throw new InvalidRequestError(`resize must be "begin", "done" or "abort", not "${resize}"`);
}

function ruleMessage({ from, to, node }: ShardRule): { from: number; to: number; nodeId: string } {
  return { from, to, nodeId: selectorText(node) ?? node };
}

/** Parses an avoidance rule, which can also select nodes by tag. */
function parseAvoidRule({ from, to, nodeId }: { from: number; to: number; nodeId: string }): ShardRule {
  const node = nodeId.includes('=') ? selectorId(nodeId) : requireNodeId(nodeId);
  if (node !== undefined) return { from, to, node };
  throw new InvalidRequestError(
    `a selector must have the form tag=value or tag!=value, optionally after "standby:", and at most ${SELECTOR_BYTES_MAX} bytes; the tag's name must not contain ":" or "!"`,
  );
}

function parseShardRule({ from, to, nodeId }: { from: number; to: number; nodeId: string }): ShardRule {
  return { from, to, node: requireNodeId(nodeId) };
}
