/** Parses and formats durations. `parseDuration` accepts everything that the formatters return. */

export const SECOND_MS = 1_000;
const MINUTE_MS = 60_000;
const HOUR_MS = 3_600_000;
const DAY_MS = 86_400_000;

/** The units from largest to smallest, which is the order that they must appear in. */
const UNITS: ReadonlyMap<string, number> = new Map([
  ['d', DAY_MS],
  ['h', HOUR_MS],
  ['m', MINUTE_MS],
  ['s', SECOND_MS],
  ['ms', 1],
]);

/**
 * Parses a duration such as `150ms`, `1.5s`, `2h30m` or `89d 23h` into milliseconds. Returns undefined if the text is
 * not a duration. A number without a unit is accepted only if `bareUnitMs` specifies its unit.
 */
export function parseDuration(text: string, bareUnitMs?: number): number | undefined {
  const trimmed = text.trim();
  if (/^\d+(?:\.\d+)?$/.test(trimmed))
    return bareUnitMs === undefined ? undefined : withoutFloatError(Number(trimmed) * bareUnitMs);
  const term = /(\d+(?:\.\d+)?)(ms|[smhd]) */y;
  let totalMs = 0;
  let previousUnitMs = Number.POSITIVE_INFINITY;
  do {
    const [, amount, unit = ''] = term.exec(trimmed) ?? [];
    const unitMs = UNITS.get(unit);
    if (unitMs === undefined || unitMs >= previousUnitMs) return undefined;
    totalMs += Number(amount) * unitMs;
    previousUnitMs = unitMs;
  } while (term.lastIndex < trimmed.length);
  return withoutFloatError(totalMs);
}

/**
 * Removes floating-point error. For example, 16.1 * 1000 does not evaluate to an integer. Returns undefined on
 * overflow.
 */
function withoutFloatError(ms: number): number | undefined {
  return Number.isFinite(ms) ? Number(ms.toPrecision(15)) : undefined;
}

/** Writes a setting so that `parseDuration` returns the same value: `150ms`, `90s`, `24h`. */
export function formatExactDuration(ms: number): string {
  if (ms >= HOUR_MS && ms % HOUR_MS === 0) return `${ms / HOUR_MS}h`;
  return ms >= SECOND_MS && ms % SECOND_MS === 0 ? `${ms / SECOND_MS}s` : `${ms}ms`;
}

/**
 * Formats a measured time with at most two units: `0.4s`, `12s`, `3m05s`, `2h07m`, `4d 3h`. A `short` one has only the
 * largest unit: `0s`, `12s`, `3m`, `2h`, `4d`.
 */
export function formatDuration(ms: number, form?: 'short'): string {
  const count = (unitMs: number): number => Math.floor(Math.max(0, ms) / unitMs);
  const twoDigits = (unitMs: number): string => String(count(unitMs) % 60).padStart(2, '0');
  const join = (largest: string, next: string): string => (form === 'short' ? largest : largest + next);
  if (ms >= DAY_MS) return join(`${count(DAY_MS)}d`, ` ${count(HOUR_MS) % 24}h`);
  if (ms >= HOUR_MS) return join(`${count(HOUR_MS)}h`, `${twoDigits(MINUTE_MS)}m`);
  if (ms >= MINUTE_MS) return join(`${count(MINUTE_MS)}m`, `${twoDigits(SECOND_MS)}s`);
  if (ms >= 10 * SECOND_MS || form === 'short') return `${count(SECOND_MS)}s`;
  return `${(Math.max(0, ms) / SECOND_MS).toFixed(1)}s`;
}
