/**
 * The actions that an operator can perform from the console. Each one has a description, a preview and an equivalent
 * `funkctl` command.
 */
import { DRAINED_WITHOUT_SHARDS, TAG_DRAINED } from '../../../model/gossip/tags.ts';
import { factsFromTags, lacksApplication } from '../../../model/health/member-facts.ts';
import type { Action } from './action.ts';
import type { MemberRow } from './member-rows.ts';
import { type ClusterState, voterNames } from './cluster-state.ts';
import { excludeAction, includeAction } from './placement-actions.ts';
import { removalOutlook } from './removal-outlook.ts';
import { shellOperand, shellWord } from '../../../model/text/printed-text.ts';

/** The maximum duration of a restart permit. `funkctl` requests the same duration. */
const PERMIT_MS = 300_000;

/** Returns the available actions for a member. */
export function actionsFor(row: MemberRow, clusterState: ClusterState): readonly Action[] {
  const { name, role, shards, status } = row;
  if (status === 'removed') return [];
  const { settings, permit: held } = clusterState.node;
  const permit = held?.node === name ? held.holder : undefined;
  const isDrained = TAG_DRAINED in row.tags;
  const isAlive = status === 'alive';
  const canOwnShards = role !== 'non-member' && role !== 'serf agent';
  const node = { nodeId: name };
  const word = shellWord(name);
  const operand = shellOperand(name);
  return [
    ...(isAlive && !isDrained && canOwnShards && shards !== 0
      ? [
          {
            name: 'Drain',
            permission: 'operate' as const,
            text: `Moves all shards from ${name} to other nodes. It receives no shards until you undrain or restart it.`,
            command: `funkctl drain ${operand}`,
            method: 'funk.v1.Node/Drain',
            request: node,
            plan: { change: { exclude: [name] } },
            empties: name,
            withoutTakers: {
              severity: 'impossible' as const,
              text: `${name} cannot be drained, because no other node can take its shards.`,
            },
          },
        ]
      : []),
    ...(isAlive && isDrained ? [undrainAction(row, settings?.excluded.includes(name) === true)] : []),
    ...(settings === null || !canOwnShards
      ? []
      : [settings.excluded.includes(name) ? includeAction(name) : excludeAction(name)]),
    ...(role === 'leader' && voterNames(clusterState).length > 1
      ? [
          {
            name: 'Step down',
            permission: 'operate' as const,
            text: `Transfers leadership from ${name} to another voter. No shards move.`,
            command: 'funkctl step-down',
            method: 'funk.v1.Node/StepDown',
            request: {},
          },
        ]
      : []),
    ...(permit === undefined
      ? isAlive
        ? [
            {
              name: 'Acquire restart permit',
              permission: 'operate' as const,
              text: `Reserves the restart permit for ${name} until it has restarted, for at most ${PERMIT_MS / 60_000} minutes. No other node can acquire the permit during that time. The request is denied if the cluster cannot tolerate the loss of this node.`,
              command: `funkctl restart-permit acquire --node ${word} --holder ${word}`,
              method: 'funk.v1.Node/TakeRestartPermit',
              request: { holder: name, nodeId: name, leaseMs: PERMIT_MS },
            },
          ]
        : []
      : [
          {
            name: 'Release restart permit',
            permission: 'operate' as const,
            text: `Releases the restart permit that ${permit} holds for ${name}, so that another node can be restarted.`,
            command: `funkctl restart-permit release --holder ${shellWord(permit)}`,
            method: 'funk.v1.Node/GiveRestartPermit',
            request: { holder: permit },
          },
        ]),
    {
      name: 'Remove',
      permission: 'admin' as const,
      text: `Permanently removes ${name} from the cluster. ${isAlive ? 'The node is still running, so stop it afterwards. To take it out of service temporarily, drain it instead.' : 'Do this only if the node will not return.'}`,
      command: `funkctl node rm ${operand}`,
      method: 'funk.v1.Node/RemoveNode',
      request: node,
      // The planner refuses a node that it knows neither from gossip nor from the shard map.
      ...(canOwnShards && (status !== 'unknown' || shards !== 0) && { plan: { without: [name] } }),
      empties: name,
      outlook: (current) => removalOutlook(current, name),
      typed: name,
    },
  ];
}

/** The planner assumes that a joining node accepts shards, so the action has no plan if this one does not. */
function undrainAction({ name, tags }: MemberRow, isExcluded: boolean): Action {
  const obstacles = [
    tags[TAG_DRAINED] === DRAINED_WITHOUT_SHARDS && 'it is a non-member or was started with --no-shards',
    isExcluded && 'it is excluded',
    lacksApplication(factsFromTags((tag) => tags[tag])) && 'its application is not ready',
  ];
  const obstacle = obstacles.find((text) => text !== false);
  const effect = obstacle
    ? `It still receives no shards, because ${obstacle}`
    : 'It receives its share of the shards again';
  return {
    name: 'Undrain',
    permission: 'operate',
    text: `Ends the drain of ${name}. ${effect}.`,
    command: `funkctl undrain ${shellOperand(name)}`,
    method: 'funk.v1.Node/Undrain',
    request: { nodeId: name },
    ...(obstacle === undefined && { plan: { joined: [name] } }),
  };
}

/** Returns the action that sets `weight`, the node's share of the shards relative to other nodes. */
export function weightAction(name: string, weight: number): Action {
  const change = { nodeWeights: [{ nodeId: name, weight }] };
  return {
    name: 'Set weight',
    permission: 'operate',
    text: `Gives ${name} ${weight} times as many shards as a node with a weight of 1.`,
    command: `funkctl shards set --weight ${shellWord(`${name}=${weight}`)}`,
    method: 'funk.v1.Node/ConfigureShards',
    request: { change },
    plan: { change },
  };
}
