/** The soak runs several files at once, so a test that expects no warnings must accept those about a slow machine. */

const CONDITIONS = [
  "this leader slows the cluster's timing",
  '.* so it hands leadership to',
  'writes to .* are stalling',
  "this node's disk is slow",
];
const WARNINGS = new RegExp(`^\\(node:\\d+\\) FunknodeWarning: (?:${CONDITIONS.join('|')}).*\\n?`, 'gmu');

/** Removes these warnings from the output of a process. */
export function withoutSlowMachineWarnings(output: string): string {
  return output.replace(WARNINGS, '');
}
