/** A statement about a cluster's health, first as data and then in words. */
import { shellOperand } from '../text/printed-text.ts';
import type { NodeFacts } from './cluster-facts.ts';
import type { RuleProblem } from './health-report.ts';
import type { ProblemName } from './problems.ts';

/**
 * `fault` means that something is not being served, and `warning` means that this may happen soon. A `notice` is
 * informational and does not require action.
 */
export type Severity = 'fault' | 'warning' | 'notice' | 'healthy';
export const WORST_FIRST: readonly Severity[] = ['fault', 'warning', 'notice', 'healthy'];

/** The notices, and the cases of a problem that need different words. `sentences.ts` has an entry for each. */
export type Reason =
  | ('healthy' | 'nonMember' | 'moving' | 'lostShards' | 'drained' | 'removed' | 'paused' | 'ownState')
  | ('election' | 'noMajority' | 'waiting' | 'severalWaiting' | 'removedVoter' | 'fewSpareVoters')
  | ('failed' | 'frozen' | 'stopped' | 'restarting' | 'replaced')
  | ('unassigned' | 'unserved' | 'notAttached' | 'noEndpoint' | 'checkFailing' | 'loading' | 'expiring')
  | 'tasksMoved'
  | RuleProblem;

/** What a rule has found. It contains no English, so that no decision can depend on the wording. */
export interface Condition {
  readonly severity: Severity;
  /** The row in the catalog. Every fault and warning has one. */
  readonly problem?: ProblemName;
  /** Selects the sentence. It is the problem's name, unless the problem has several cases. */
  readonly reason: Reason | ProblemName;
  /** The IDs of the affected nodes. */
  readonly nodes: readonly string[];
  /** The affected task sets, queues, schedules or clusters, quoted for a shell. They replace the nodes as the subjects. */
  readonly subjects?: readonly string[];
  /** The names that the sentence mentions besides the subjects, such as a service. */
  readonly details?: readonly string[];
  /** How far a clock is ahead. It is negative if the clock is behind. */
  readonly aheadMs?: number;
  /** The node whose status the sentence quotes. */
  readonly source?: NodeFacts;
  /** How long the condition has lasted, if that is known. */
  readonly forMs?: number;
}

/** A condition in words. `--json` prints these fields. */
export interface Finding extends Pick<Condition, 'severity' | 'problem' | 'reason' | 'subjects' | 'forMs'> {
  readonly text: string;
  /** Advice for the operator, or an empty string if there is nothing to do. */
  readonly advice: string;
  /** The command with which the advice ends, if it has one. */
  readonly command?: string;
}

export function subjectsOf({ subjects, nodes }: Condition): readonly string[] {
  return subjects ?? nodes.map(shellOperand);
}
