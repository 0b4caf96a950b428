/**
 * Defines a row in the option table, and provides factories for the common kinds of option so that bounds and defaults
 * are written only once.
 */
import type { Endpoint } from '../model/endpoint.ts';
import { formatExactDuration } from '../model/text/durations.ts';
import { duration, toggle, integerInRange } from './option-values.ts';
import type { Schema } from './schema.ts';

/** A number of milliseconds, or a duration string such as `'150ms'`, `'2s'` or `'5m'`. */
export type DurationOption = number | string;
/** A `'host:port'` string, or an object with `host` and `port`. */
export type EndpointOption = string | Endpoint;

/**
 * An alternative name for an option. If `gives` is set, the alias is a switch that sets the option to that value.
 * Otherwise, it accepts the same values as the option.
 */
export interface OptionAlias {
  readonly name: string;
  readonly gives?: string;
  /** Converts a value that was passed with this name to the option's value, if the two differ. */
  readonly meaning?: (given: string) => string;
}

export interface OptionMeta {
  readonly group:
    | 'Cluster'
    | 'Discovery'
    | 'Shards'
    | 'Standalone etcd'
    | 'Data'
    | 'Security'
    | 'Gossip'
    | 'Endpoints'
    | 'Monitoring';
  /** What the option does, for the help, the manual and the library's types, which name options instead of flags. */
  readonly text: string;
  /** Replaces `text` in the library's types, if the option works differently in an embedded node. */
  readonly libraryText?: string;
  /** Describes the accepted values. Error messages print it after "is not". */
  readonly expected: string;
  /** The name of the value in the help text, or undefined for a switch. */
  readonly valueName: string | undefined;
  /** The default as it appears in the help text and documentation. */
  readonly fallback: string;
  readonly isRepeatable?: boolean;
  /** If true, `--help-all` lists the option at the end of its group. */
  readonly isAdvanced?: boolean;
  /** If true, the value is never printed, shown in `node.config` or passed to a child process. */
  readonly isSecret?: boolean;
  /** Marks an option outside the Security group that protects the node. It never falls back to its default. */
  readonly isProtective?: boolean;
  /** If true, an empty value in a settings file is treated as not set. */
  readonly mayBeEmpty?: boolean;
  /** If true, the option needs no sockets, files or other programs, so the nodes of a test cluster accept it. */
  readonly isSimulated?: boolean;
  /** If true, the option has no effect on a seed, so setting it there is an error. */
  readonly isNotForSeeds?: boolean;
  /** The reason why the option has no effect, if it is accepted only for compatibility. */
  readonly idle?: string;
  readonly aliases?: readonly OptionAlias[];
}

export interface Option<Value> {
  readonly schema: Schema<Value>;
  readonly meta: OptionMeta;
}

export type OptionTable<Values> = { readonly [Key in keyof Values]: Option<Values[Key]> };

/** The minimum and maximum value. */
type Range = readonly [low: number, high: number];
type Described = Omit<OptionMeta, 'expected' | 'valueName' | 'fallback'>;

export function option<Value>(schema: Schema<Value>, meta: OptionMeta): Option<Value> {
  return { schema, meta };
}

export function switchOption(isOn: boolean, described: Described): Option<boolean> {
  const meta = { ...described, expected: 'true or false', valueName: undefined, fallback: String(isOn) };
  return { schema: toggle().default(isOn), meta };
}

export function countOption(range: Range, defaultValue: number, described: Described): Option<number> {
  const meta = { ...described, expected: countsText(range), valueName: 'count', fallback: String(defaultValue) };
  return { schema: integerInRange(...range).default(defaultValue), meta };
}

/** Creates a duration option. The range and the default are in milliseconds. */
export function durationOption(range: Range, defaultMs: number, described: Described): Option<number> {
  const meta = {
    ...described,
    expected: durationsText(range),
    valueName: 'duration',
    fallback: formatExactDuration(defaultMs),
  };
  return { schema: duration(...range).default(defaultMs), meta };
}

export function countsText([low, high]: Range): string {
  return high === low + 1 ? `${low} or ${high}` : `a whole number from ${low} to ${high}`;
}

export function durationsText([low, high]: Range): string {
  return `a duration from ${formatExactDuration(low)} to ${formatExactDuration(high)}`;
}
