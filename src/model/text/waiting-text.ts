/** Describes what a node is waiting for, in its log and in `funkctl`. */
import { formatDuration } from './durations.ts';

interface Wait {
  readonly reason: string;
  readonly nodes: readonly string[];
  readonly advice: string;
}

/**
 * Returns a message such as `waiting for a quorum of voters: n2, n3 (3 s); start one of them`. The time is included
 * only if `forMs` is given.
 */
export function waitingText({ reason, nodes, advice }: Wait, forMs?: number): string {
  const time = forMs === undefined ? '' : ` (${formatDuration(Math.round(forMs / 1_000) * 1_000, 'short')})`;
  return `${describeReason(reason, nodes)}${time}; ${advice}`;
}

function describeReason(reason: string, nodes: readonly string[]): string {
  const nodeList = nodes.length === 0 ? '' : `: ${nodes.join(', ')}`;
  switch (reason) {
    case 'conflict':
      return 'another cluster has the same name';
    case 'quorum':
      // Missing voters are always named, so an empty list means that the node is waiting for etcd.
      return nodes.length === 0 ? 'waiting for etcd' : `waiting for a quorum of voters${nodeList}`;
    case 'members':
      return 'waiting';
    case 'leader':
      return `waiting for a leader${nodeList}`;
    default:
      // A newer node may report other reasons.
      return `waiting for ${reason}`;
  }
}

const OTHER_INTERFACE = "--join lists this machine's address";

export function otherInterfaceText(listed: string, own: string): string {
  return `${OTHER_INTERFACE} ${listed}, but this node listens on ${own}: restart it with --interface ${listed}`;
}

/** Returns the {@link otherInterfaceText} among a node's reasons for failing to join, if it is there. */
export function findOtherInterface(failures: readonly string[]): string | undefined {
  const found = failures.find((text) => text.includes(OTHER_INTERFACE));
  return found?.slice(found.indexOf(OTHER_INTERFACE));
}

export const IF_CUT_OFF = '; if they are running, this node is cut off from them: repair the network';
export const IF_LOST = '; only if ';

/** Shortens the advice for a lost quorum to what an operator should try first. A recovery is a last resort. */
export function firstRemedy(advice: string): string {
  return advice.split(IF_CUT_OFF)[0]?.split(IF_LOST)[0] ?? '';
}
