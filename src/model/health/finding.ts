/** One statement about a cluster's health. */
import { formatList } from '../text/lists.ts';
import { shellOperand } from '../text/printed-text.ts';
import { type ProblemName, PROBLEMS, withSubject } from './problems.ts';

/**
 * The severity of a finding. `fault` means that something is not being served, and `warning` means that this may happen
 * soon. A `notice` is informational and does not require action.
 */
export type Severity = 'fault' | 'warning' | 'notice' | 'healthy';

export interface Finding {
  readonly severity: Severity;
  readonly text: string;
  /** Advice for the operator, or an empty string if there is nothing to do. */
  readonly advice: string;
  /** How long the condition has lasted, if that is known. */
  readonly forMs?: number;
  /** The problem's row in the catalog. Every fault and warning has one. */
  readonly problem?: ProblemName;
  /** The affected nodes, queues or schedules, as arguments for a command. */
  readonly subjects?: readonly string[];
}

/** Creates the finding for a problem on some nodes, or in the whole cluster. */
export function findingFor(problem: ProblemName, text: string, nodes: readonly string[] = []): Finding {
  return findingAbout(problem, text, nodes.map(shellOperand));
}

/** Like {@link findingFor}, with subjects that are already quoted for a shell. */
export function findingAbout(problem: ProblemName, text: string, subjects: readonly string[]): Finding {
  const { severity, advice } = PROBLEMS[problem];
  return { severity, text, advice: withSubject(advice, subjects[0] ?? ''), problem, subjects };
}

/** The maximum number of names that are listed in one sentence. */
const NAMES_MAX = 4;

export function list(names: readonly string[]): string {
  return formatList(names, NAMES_MAX);
}
