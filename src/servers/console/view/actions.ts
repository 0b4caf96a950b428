/** What an operator can do from the page: each with its plan, its words, and the command that does the same. */
import type { ManagementRight } from '../../../model/access.ts';
import type { MemberRow } from './member-rows.ts';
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
export function actionsFor({ name, role, shards, status }: MemberRow, permit: string | undefined): readonly Action[] {
  const isAlive = status === 'alive';
  const node = { nodeId: name };
  const word = shellWord(name);
  const operand = shellOperand(name);
  return [
    ...(isAlive && shards > 0
      ? [
          {
            name: 'Drain',
            right: 'operate' as const,
            text: `All shards of ${name} move to other nodes. It gets none until it is undrained, or starts again.`,
            command: `funkctl drain ${operand}`,
            method: 'funk.v1.Node/Drain',
            request: node,
            plan: { change: { exclude: [name] } },
          },
        ]
      : []),
    ...(isAlive && shards === 0 && role !== 'non-member' && role !== 'serf agent'
      ? [
          {
            name: 'Undrain',
            right: 'operate' as const,
            text: `${name} may own shards again, and gets its share, unless it was started with --no-shards.`,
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
            text: `Another voter leads instead of ${name}. Shards stay where they are.`,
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
              name: 'Permit restart',
              right: 'operate' as const,
              text: `${name} may be restarted, and no other node, until it is back: ${PERMIT_MS / 60_000} minutes at most. It is refused while the cluster could not do without this node.`,
              command: `funkctl restart-permit acquire --node ${word} --holder ${word}`,
              method: 'funk.v1.Node/TakeRestartPermit',
              request: { holder: name, nodeId: name, leaseMs: PERMIT_MS },
            },
          ]
        : []
      : [
          {
            name: 'End restart permit',
            right: 'operate' as const,
            text: `${permit} gives back its permit to restart ${name}, and another node may be restarted.`,
            command: `funkctl restart-permit release --holder ${shellWord(permit)}`,
            method: 'funk.v1.Node/GiveRestartPermit',
            request: { holder: permit },
          },
        ]),
    {
      name: 'Remove',
      right: 'admin' as const,
      text: `${name} is taken out of the cluster for good: no vote, no shards. ${isAlive ? 'It still runs, so stop it. If it is to come back, drain it instead.' : 'Do this when it will not return.'}`,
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
    text: `${name} gets ${weight} times the shards of a node with weight 1.`,
    command: `funkctl shards set --weight ${shellWord(`${name}=${weight}`)}`,
    method: 'funk.v1.Node/ConfigureShards',
    request: { change },
    plan: { change },
  };
}
