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

/** Formats a setting without rounding it: `150ms`, `90s`, `24h`. */
export function formatExactDuration(ms: number): string {
  if (ms >= HOUR_MS && ms % HOUR_MS === 0) return `${ms / HOUR_MS}h`;
  return ms >= SECOND_MS && ms % SECOND_MS === 0 ? `${ms / SECOND_MS}s` : `${ms}ms`;
}

/** Formats a measured time with at most two units: `0.4s`, `12s`, `3m05s`, `2h07m`, `4d 3h`. */
export function formatDuration(ms: number): string {
  if (ms < 10 * SECOND_MS) return `${(Math.max(0, ms) / SECOND_MS).toFixed(1)}s`;
  const [days, hours, minutes, seconds] = splitIntoUnits(ms);
  if (days > 0) return `${days}d ${hours}h`;
  if (hours > 0) return `${hours}h${twoDigits(minutes)}m`;
  return minutes > 0 ? `${minutes}m${twoDigits(seconds)}s` : `${seconds}s`;
}

/** Formats a measured time with all units down to seconds: `3m 4s`, `1d 0h 3m 4s`. */
export function formatLongDuration(ms: number): string {
  return significantTerms(ms).join(' ');
}

/** Formats a measured time with its largest unit only: `3s`, `10m`, `2h`, `4d`. */
export function formatShortDuration(ms: number): string {
  return significantTerms(ms)[0];
}

/** Splits a duration into terms, omitting leading units that are zero. The seconds are always included. */
function significantTerms(ms: number): readonly [string, ...string[]] {
  const [days, hours, minutes, seconds] = splitIntoUnits(ms);
  if (days > 0) return [`${days}d`, `${hours}h`, `${minutes}m`, `${seconds}s`];
  if (hours > 0) return [`${hours}h`, `${minutes}m`, `${seconds}s`];
  return minutes > 0 ? [`${minutes}m`, `${seconds}s`] : [`${seconds}s`];
}

function splitIntoUnits(ms: number): readonly [days: number, hours: number, minutes: number, seconds: number] {
  const count = (unitMs: number): number => Math.floor(Math.max(0, ms) / unitMs);
  return [count(DAY_MS), count(HOUR_MS) % 24, count(MINUTE_MS) % 60, count(SECOND_MS) % 60];
}

function twoDigits(value: number): string {
  return String(value).padStart(2, '0');
}
