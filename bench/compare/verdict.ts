/** Judges the measurements of one case on a baseline and on the candidate. */

export const RATIO_MAX = 1.5;
export const FIGURES = ['medianMs', 'tailMs', 'clientCpu', 'nodeCpu'] as const;
export type Figure = (typeof FIGURES)[number];

/** Smaller values are rounded up to these in a ratio, because timers and housekeeping dominate them. */
const RESOLUTION: Readonly<Record<Figure, number>> = { medianMs: 2, tailMs: 5, clientCpu: 20, nodeCpu: 20 };
/** An error that the baseline also has counts as new if its share of the requests grows by both of these. */
const ERROR_GROWTH = { factor: 3, share: 0.05 };
const FAILED_ROUNDS_MAX = 3;
/** A mark is repeated until a majority of this many rounds have shown it. */
const MARKED_ROUNDS_MAX = 5;

export interface Counts {
  readonly sent: number;
  readonly succeeded: number;
  readonly errors: Readonly<Record<string, number>>;
}

export interface Measurement extends Counts {
  /** CPU time is in milliseconds per second of load. */
  readonly figures: Readonly<Partial<Record<Figure, number>>>;
}

interface Ratio {
  readonly before: number;
  readonly after: number;
  readonly value: number;
  /** The number of rounds whose own ratio was above `RATIO_MAX`. */
  readonly highRounds: number;
}

export interface Verdict {
  readonly outcome: 'ok' | 'NEW ERRORS' | 'BROKEN IN BOTH' | 'errors in both' | 'errors in baseline';
  readonly fails: boolean;
  readonly baseline: Counts;
  readonly candidate: Counts;
  readonly ratios: Readonly<Partial<Record<Figure, Ratio>>>;
  readonly marked: readonly Figure[];
  /** Whether a mark has stayed, so that further rounds could not outvote it. */
  readonly isSlower: boolean;
  readonly needsRepeat: boolean;
}

function total(measurements: readonly Measurement[]): Counts {
  const errors: Record<string, number> = {};
  let sent = 0;
  let succeeded = 0;
  for (const measurement of measurements) {
    sent += measurement.sent;
    succeeded += measurement.succeeded;
    for (const [kind, count] of Object.entries(measurement.errors)) errors[kind] = (errors[kind] ?? 0) + count;
  }
  return { sent, succeeded, errors };
}

/**
 * Returns the median of the rounds' ratios. With the lowest one, a single stall of the baseline would hide a real
 * regression. Two middle rounds are combined by their geometric mean.
 */
function medianRatio(
  figure: Figure,
  baselines: readonly Measurement[],
  candidates: readonly Measurement[],
): Ratio | undefined {
  const ratios = candidates.flatMap(({ figures }, round) => {
    const before = baselines[round]?.figures[figure];
    const after = figures[figure];
    if (before === undefined || after === undefined) return [];
    return [{ before, after, value: Math.max(after, RESOLUTION[figure]) / Math.max(before, RESOLUTION[figure]) }];
  });
  ratios.sort((a, b) => a.value - b.value);
  const low = ratios[Math.ceil(ratios.length / 2) - 1];
  const high = ratios[Math.floor(ratios.length / 2)];
  if (low === undefined || high === undefined) return undefined;
  return {
    before: Math.sqrt(low.before * high.before),
    after: Math.sqrt(low.after * high.after),
    value: Math.sqrt(low.value * high.value),
    highRounds: ratios.filter(({ value }) => value > RATIO_MAX).length,
  };
}

/** Errors are matched by their code if they have one, so that a reworded message is not a new error. */
function errorShares({ errors, sent }: Counts): Map<string, number> {
  const shares = new Map<string, number>();
  for (const [kind, count] of Object.entries(errors)) {
    const code = /^([A-Z\d_]+): /.exec(kind)?.[1] ?? kind;
    shares.set(code, (shares.get(code) ?? 0) + count / Math.max(1, sent));
  }
  return shares;
}

function outcomeOf(baseline: Counts, candidate: Counts): Verdict['outcome'] {
  if (candidate.succeeded === 0) return baseline.succeeded === 0 ? 'BROKEN IN BOTH' : 'NEW ERRORS';
  const before = errorShares(baseline);
  const after = errorShares(candidate);
  for (const [code, share] of after) {
    const known = before.get(code);
    if (known === undefined) return 'NEW ERRORS';
    if (share > known * ERROR_GROWTH.factor && share > known + ERROR_GROWTH.share) return 'NEW ERRORS';
  }
  if (after.size > 0) return 'errors in both';
  return before.size > 0 || baseline.succeeded === 0 ? 'errors in baseline' : 'ok';
}

/** With `runsOnce`, the first round is final. */
export function judge(
  baselines: readonly Measurement[],
  candidates: readonly Measurement[],
  runsOnce: boolean = false,
): Verdict {
  const baseline = total(baselines);
  const candidate = total(candidates);
  const ratios: Verdict['ratios'] = Object.fromEntries(
    FIGURES.map((figure) => [figure, medianRatio(figure, baselines, candidates)]),
  );
  const marked = FIGURES.filter((figure) => (ratios[figure]?.value ?? 0) > RATIO_MAX);
  const outcome = outcomeOf(baseline, candidate);
  const fails = outcome === 'NEW ERRORS' || outcome === 'BROKEN IN BOTH';
  // A repeat cannot excuse an error, unless it shows that the baseline has it too.
  const alwaysFails = fails && candidates.every(({ errors }) => Object.keys(errors).length > 0);
  const rounds = candidates.length;
  const highRounds = Math.max(0, ...marked.map((figure) => ratios[figure]?.highRounds ?? 0));
  const isSlower = highRounds > (runsOnce ? 0 : MARKED_ROUNDS_MAX / 2);
  const isOpen = fails
    ? rounds < FAILED_ROUNDS_MAX && !(alwaysFails && rounds > 1)
    : rounds < MARKED_ROUNDS_MAX && marked.length > 0 && highRounds < MARKED_ROUNDS_MAX / 2;
  return { outcome, fails, baseline, candidate, ratios, marked, isSlower, needsRepeat: isOpen && !runsOnce };
}
