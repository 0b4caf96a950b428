/**
 * Translates values that are valid in etcd for the options that both programs have. It covers Go's syntax, the values
 * with which etcd selects a default, and values outside funknode's ranges. Anything else is left for validation.
 */
import { readOption } from '../../src/config/option-table.ts';
import { formatExactDuration } from '../../src/model/text/durations.ts';
import type { OptionKey } from '../../src/config/option-types.ts';
import type { Setting } from './etcd-findings.ts';

interface Translation {
  readonly value: string;
  /** Set if the value does not mean what the user is likely to expect. */
  readonly warning?: string;
}

type Translate = (text: string, setting: Setting, given: ReadonlyMap<OptionKey, Setting>) => Translation | undefined;

const NS_PER_MS = 1_000_000;
const UNIT_NS: Readonly<Record<string, number>> = {
  ns: 1,
  us: 1e3,
  µs: 1e3,
  μs: 1e3,
  ms: 1e6,
  s: 1e9,
  m: 6e10,
  h: 36e11,
};
const DURATION_TERM = /(\d+\.?\d*|\.\d+)(ns|[uµμ]s|ms|s|m|h)/g;
const REVISIONS_MAX = 10 ** 15 - 1;
const QUOTA_BYTES_MAX = 2 ** 31;
const ETCD_TOKEN_TTL_SECONDS = 300;

const TRANSLATIONS: Readonly<Partial<Record<OptionKey, Translate>>> = {
  watchProgressNotifyInterval: progressInterval,
  autoCompactionRetention: retention,
  quotaBackendBytes: integer((bytes) =>
    bytes < 0 ? replaced(QUOTA_BYTES_MAX, 'has no quota', 'its largest quota, 2,032 MiB') : undefined,
  ),
  maxRequestBytes: integer((bytes) => clamped(bytes, 1_024, Number.MAX_SAFE_INTEGER)),
  maxTxnOps: integer((count) => clamped(count, 1, 65_536)),
  authTokenTtl: integer((seconds) =>
    seconds === 0 ? { value: String(ETCD_TOKEN_TTL_SECONDS) } : clamped(seconds, 1, 86_400),
  ),
};

export function translateValues(given: Map<OptionKey, Setting>, warnings: string[]): void {
  for (const [key, setting] of given) {
    const translation =
      typeof setting.value === 'string' ? TRANSLATIONS[key]?.(setting.value, setting, given) : undefined;
    if (translation === undefined) continue;
    given.set(key, { ...setting, value: translation.value });
    if (translation.warning !== undefined) warnings.push(`${setting.place}: ${translation.warning}`);
  }
}

/** Parses a duration like Go's `time.ParseDuration`, and returns nanoseconds. */
function parseGoDuration(text: string): number | undefined {
  const terms = text.replace(/^[-+]/, '');
  if (terms === '0') return 0;
  if (terms === '' || terms.replace(DURATION_TERM, '') !== '') return undefined;
  let ns = 0;
  for (const [, amount, unit = ''] of terms.matchAll(DURATION_TERM)) ns += Number(amount) * (UNIT_NS[unit] ?? 0);
  return Math.round(text.startsWith('-') ? -ns : ns);
}

/** Parses an integer like Go's flags and YAML 1.1, in which a leading zero means octal. */
function parseGoInteger(text: string): number | undefined {
  const [, sign, digits = ''] =
    /^([-+]?)(\d\w*(?:\.\d+)?(?:e\+?\d+)?)$/.exec(text.replace(/(?<=\w)_(?=\w)/g, '')) ?? [];
  const parsed = Number(digits.replace(/^0(?=[0-7]+$)/, '0o'));
  if (sign === undefined || !Number.isInteger(parsed) || /\.\d+$/.test(digits)) return undefined;
  return sign === '-' ? -parsed : parsed;
}

function replaced(value: number | string, inEtcd: string, here: number | string = value): Translation {
  return { value: String(value), warning: `etcd ${inEtcd}, but funknode uses ${here}` };
}

/** A negative number is invalid in etcd too. */
function clamped(number: number, low: number, high: number): Translation | undefined {
  const limit = Math.min(Math.max(number, low), high);
  return number < 0 || limit === number ? undefined : replaced(limit, `uses ${number}`, `its limit, ${limit}`);
}

function integer(adjust: (number: number) => Translation | undefined): Translate {
  return (text) => {
    const inEtcd = parseGoInteger(text);
    if (inEtcd === undefined) return undefined;
    if (/^0\d+$/.test(text) && Number(text) !== inEtcd)
      return replaced(text, `reads ${text} as the octal number ${inEtcd}`, Number(text));
    return adjust(inEtcd) ?? { value: String(Math.min(inEtcd, Number.MAX_SAFE_INTEGER)) };
  };
}

/** In etcd's file, a duration is a number of nanoseconds. */
function progressInterval(text: string, { source }: Setting): Translation | undefined {
  if ('value' in readOption('watchProgressNotifyInterval', text)) return undefined;
  const inFile = source === 'file' ? parseGoInteger(text) : undefined;
  const ns = inFile ?? parseGoDuration(text);
  if (ns === undefined) return undefined;
  if (ns <= 0) return { value: '10m' };
  const ms = Math.round(ns / NS_PER_MS);
  if (ms > 86_400_000) return replaced('24h', `uses ${formatExactDuration(ms)}`, 'its limit, 24h');
  if (ms >= 100) return { value: `${ms}ms` };
  const unit = inFile === undefined ? '' : ' nanoseconds';
  return { value: '100ms', warning: `${text}${unit} is raised to the minimum of 100ms, as in etcd` };
}

function retention(text: string, _: Setting, given: ReadonlyMap<OptionKey, Setting>): Translation | undefined {
  if (/^\+?\d+$/.test(text)) return { value: text.replace('+', '') };
  const ns = parseGoDuration(text);
  if (ns === undefined || ns < 0) return undefined;
  if (given.get('autoCompactionMode')?.value === 'revision') {
    const revisions = Math.min(ns, REVISIONS_MAX);
    const warning = `in revision mode, ${text} keeps ${revisions} revisions, because etcd reads a duration as its number of nanoseconds: give a number of revisions, or use periodic mode`;
    return { value: String(revisions), warning };
  }
  if ('value' in readOption('autoCompactionRetention', text)) return undefined;
  const ms = Math.ceil(ns / NS_PER_MS);
  return ms > 0 && ms < 1_000 ? replaced('1s', `uses ${text}`, 'its limit, 1s') : { value: `${ms}ms` };
}
