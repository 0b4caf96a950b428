/** One statement about a cluster's health. */
import { formatList } from '../text/lists.ts';

/**
 * The severity of a finding. `fault` means that something is not being served, and `warning` means that this may happen
 * soon. A `notice` is informational and does not require action.
 */
export type Severity = 'fault' | 'warning' | 'notice' | 'well';

export interface Finding {
  readonly severity: Severity;
  readonly text: string;
  /** Advice for the operator, or an empty string if there is nothing to do. */
  readonly advice: string;
  /** How long the condition has lasted, if that is known. */
  readonly forMs?: number;
}

/** The maximum number of names that are listed in one sentence. */
const NAMES_MAX = 4;

export function list(names: readonly string[]): string {
  return formatList(names, NAMES_MAX);
}
