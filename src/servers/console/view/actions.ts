/** What an operator can do from the page: each with its plan, its words, and the command that does the same. */
import type { ManagementRight } from '../../../model/access.ts';
import { displayedStatus, type MemberRow } from './member-rows.ts';
import { shellOperand, shellWord } from '../../../model/text/printed-text.ts';

export interface Action {
  readonly name: string;
  readonly right: ManagementRight;
  /** What follows, in a sentence or two. */
  readonly text: string;
  readonly command: string;
  readonly method: string;
  readonly request: object;
  /** For `PlanShards`: shows which shards would move. */
  readonly plan?: object;
  /** To be typed before it is done: it cannot be taken back. */
  readonly typed?: string;
  /** Said where the answer has `succeeded: false`: nothing was done. */
  readonly unlessSucceeded?: string;
}

/** How long a permit to restart lasts at most, as `funkctl` asks for it. */
const PERMIT_MS = 300_000;

/** `permit`: who has the permit to restart it. */
export function actionsFor(row: MemberRow, permit: string | undefined): readonly Action[] {
  const { name, role, shards, status } = row;
  // Older nodes do not announce a drain, so any node without shards may be drained.
  const mayBeDrained = displayedStatus(row) === 'drained' || shards === 0;
  const isAlive = status === 'alive';
  const node = { nodeId: name };
  const word = shellWord(name);
  const operand = shellOperand(name);
  return [
    ...(isAlive && !mayBeDrained
      ? [
          {
            name: 'Drain',
            right: 'operate' as const,
            text: `Moves all shards from ${name} to other nodes. It receives no shards until you undrain or restart it.`,
            command: `funkctl drain ${operand}`,
            method: 'funk.v1.Node/Drain',
            request: node,
            plan: { change: { exclude: [name] } },
          },
        ]
      : []),
    ...(isAlive && mayBeDrained && role !== 'non-member' && role !== 'serf agent'
      ? [
          {
            name: 'Undrain',
            right: 'operate' as const,
            text: `Lets ${name} receive its share of the shards again, unless it was started with --no-shards.`,
            command: `funkctl undrain ${operand}`,
            method: 'funk.v1.Node/Undrain',
            request: node,
            plan: { joined: [name] },
          },
        ]
      : []),
    ...(role === 'leader'
      ? [
          {
            name: 'Step down',
            right: 'operate' as const,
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
              right: 'operate' as const,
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
            right: 'operate' as const,
            text: `Releases the restart permit that ${permit} holds for ${name}, so that another node can be restarted.`,
            command: `funkctl restart-permit release --holder ${shellWord(permit)}`,
            method: 'funk.v1.Node/GiveRestartPermit',
            request: { holder: permit },
          },
        ]),
    {
      name: 'Remove',
      right: 'admin' as const,
      text: `Permanently removes ${name} from the cluster. It loses its vote and its shards. ${isAlive ? 'The node is still running, so stop it afterwards. To take it out of service temporarily, drain it instead.' : 'Do this only if the node will not return.'}`,
      command: `funkctl node rm ${operand}`,
      method: 'funk.v1.Node/RemoveNode',
      request: node,
      plan: { without: [name] },
      typed: name,
    },
  ];
}

/** `weight`: share of the shards relative to other nodes. */
export function weightAction(name: string, weight: number): Action {
  const change = { nodeWeights: [{ nodeId: name, weight }] };
  return {
    name: 'Set weight',
    right: 'operate',
    text: `Gives ${name} ${weight} times as many shards as a node with a weight of 1.`,
    command: `funkctl shards set --weight ${shellWord(`${name}=${weight}`)}`,
    method: 'funk.v1.Node/ConfigureShards',
    request: { change },
    plan: { change },
  };
}
