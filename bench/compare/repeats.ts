/** Decides which batch is measured again, so that the limited time goes to the marks that need it most. */
import type { Verdict } from './verdict.ts';

export interface MeasuredBatch {
  readonly rounds: number;
  readonly verdicts: readonly Verdict[];
}

function highestMark({ verdicts }: MeasuredBatch): number {
  return Math.max(0, ...verdicts.flatMap(({ marked, ratios }) => marked.map((figure) => ratios[figure]?.value ?? 0)));
}

/** Prefers the fewest rounds, and then the highest mark. A failed batch is repeated even if there is no time left. */
export function nextRepeat<T extends MeasuredBatch>(batches: readonly T[], hasTime: boolean): T | undefined {
  return batches
    .filter(({ verdicts }) => verdicts.some(({ needsRepeat, fails }) => needsRepeat && (hasTime || fails)))
    .sort((a, b) => a.rounds - b.rounds || highestMark(b) - highestMark(a))[0];
}
