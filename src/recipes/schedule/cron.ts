/**
 * Computes the scheduled times for a cron expression, using the croner package. This file defines the supported syntax
 * and rejects misleading expressions.
 */
import { Cron } from 'croner';
import { InvalidArgumentError } from '../../base/arguments.ts';

/** A source of scheduled times, such as croner's `Cron`. */
export interface CronTimes {
  /** Returns the first time after `after`, or null if there is none. */
  nextRun(after: Date): Date | null;
}

interface Field {
  readonly name: string;
  /** The value of the `field` property in croner's errors. */
  readonly id: string;
  readonly min: number;
  readonly max: number;
  /** The number of distinct values. */
  readonly size: number;
}

const FIELDS: readonly Field[] = [
  { name: 'second', id: 'second', min: 0, max: 59, size: 60 },
  { name: 'minute', id: 'minute', min: 0, max: 59, size: 60 },
  { name: 'hour', id: 'hour', min: 0, max: 23, size: 24 },
  { name: 'day of the month', id: 'day', min: 1, max: 31, size: 31 },
  { name: 'month', id: 'month', min: 1, max: 12, size: 12 },
  // Both 0 and 7 mean Sunday.
  { name: 'weekday', id: 'dayOfWeek', min: 0, max: 7, size: 7 },
];

const NICKNAMES: ReadonlyMap<string, string> = new Map([
  ['@yearly', '0 0 1 1 *'],
  ['@annually', '0 0 1 1 *'],
  ['@monthly', '0 0 1 * *'],
  ['@weekly', '0 0 * * 0'],
  ['@daily', '0 0 * * *'],
  ['@midnight', '0 0 * * *'],
  ['@hourly', '0 * * * *'],
]);

/**
 * A `Cron` takes 80 kB for its table of 10,000 years, so only the one that was used last is kept. A schedule looks up
 * several times in a row, and schedules that are due together usually have the same expression.
 */
const latest: { key?: string; cron?: Cron } = {};

export class CronExpression implements CronTimes {
  readonly #pattern: string;
  readonly #timezone: string | undefined;
  readonly #needsBothDays: boolean;

  /**
   * Parses an expression, which can have five fields (starting with the minute) or six fields (starting with the
   * second), or be a nickname such as `@daily`. Throws an `InvalidArgumentError` that explains the problem if the
   * expression is invalid.
   */
  constructor(text: string, timezone?: string) {
    const invalid = (why: string): InvalidArgumentError =>
      new InvalidArgumentError(`invalid cron expression ${JSON.stringify(text)}: ${why}`);
    const fields = splitFields(text, invalid);
    if (timezone !== undefined) checkTimezone(timezone);
    this.#pattern = fields.map((field, at) => closeRanges(field, FIELDS[at] as Field)).join(' ');
    this.#timezone = timezone;
    // As in Vixie cron, a date needs to match only one of the two day fields, unless one of them starts with a wildcard.
    this.#needsBothDays = [fields[3], fields[5]].some((field = '') => /^[*?]/.test(field));
    try {
      this.#parse();
    } catch (error) {
      const { field: id, message } = error as Error & { readonly field?: string };
      const at = FIELDS.findIndex((field) => field.id === id);
      const field = FIELDS[at];
      throw invalid(field === undefined ? message : describeInvalid(fields[at] as string, field));
    }
    if (this.nextRun(new Date(0)) === null) throw invalid('it matches no date, so the job would never run');
  }

  nextRun(after: Date): Date | null {
    return this.#parse().nextRun(after);
  }

  #parse(): Cron {
    const key = `${this.#pattern} ${this.#timezone} ${this.#needsBothDays}`;
    if (latest.key === key && latest.cron !== undefined) return latest.cron;
    latest.cron = new Cron(this.#pattern, {
      ...(this.#timezone === undefined ? { utcOffset: 0 } : { timezone: this.#timezone }),
      domAndDow: this.#needsBothDays,
      // As in Vixie cron, `30 2,14 * * *` is neither skipped nor repeated when daylight saving time starts or ends.
      fixedTimeRule: 'no-wildcard',
    });
    latest.key = key;
    return latest.cron;
  }
}

/** Splits an expression into fields. The result always has six fields. */
function splitFields(text: string, invalid: (why: string) => Error): string[] {
  const trimmed = text.trim();
  const given = (NICKNAMES.get(trimmed.toLowerCase()) ?? trimmed).split(/\s+/);
  if (given[0]?.startsWith('@')) throw invalid(`the supported nicknames are ${[...NICKNAMES.keys()].join(', ')}`);
  if (given.length !== 5 && given.length !== 6) throw invalid(`it has ${given.length} fields, not 5 or 6`);
  const fields = given.length === 6 ? given : ['0', ...given];
  for (const [at, value] of fields.entries()) {
    const field = FIELDS[at] as Field;
    // croner would interpret a string that contains a colon as a date.
    if (!/^[\w*?,/#+-]+$/.test(value)) throw invalid(describeInvalid(value, field));
    const step = [...value.matchAll(/\/(\d+)/g)].find(([, digits]) => Number(digits) > field.size);
    if (step !== undefined)
      throw invalid(
        `the step ${step[1]} exceeds the ${field.size} values of the ${field.name} field; a step selects values within one field and is not an interval`,
      );
  }
  return fields;
}

/**
 * Expands `5/10` to a range from 5 to the field's maximum. For weekdays the maximum is 7, whereas croner would stop
 * at 6.
 */
function closeRanges(text: string, { max }: Field): string {
  return text.replace(/(^|,)(\w+)\//g, `$1$2-${max}/`);
}

function describeInvalid(text: string, { name, min, max }: Field): string {
  return `${JSON.stringify(text)} is not a valid ${name} (${min}-${max}; ranges must be in ascending order)`;
}

function checkTimezone(timeZone: string): void {
  try {
    Intl.DateTimeFormat('en', { timeZone });
  } catch (cause) {
    throw new InvalidArgumentError(
      `unknown time zone ${JSON.stringify(timeZone)}: use an IANA name such as Europe/Berlin`,
      { cause },
    );
  }
}
