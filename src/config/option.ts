/** What one row of the option table says, and makers for the usual kinds of rows, which write bounds and default only once. */
import type { Endpoint } from '../model/endpoint.ts';
import { formatExactDuration } from '../model/text/durations.ts';
import { duration, toggle, whole } from './option-values.ts';
import type { Schema } from './schema.ts';

/** Milliseconds, or a duration string such as `'150ms'`, `'2s'` or `'5m'`. */
export type DurationOption = number | string;
/** `'host:port'`, or an object with both parts. */
export type EndpointOption = string | Endpoint;

/** Another spelling. Without `gives` it takes the option's own values; with it, it is a switch that stands for one of them. */
export interface OptionAlias {
  readonly name: string;
  readonly gives?: string;
  /** The option's value that a value under this name means, if it is another one. */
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
  readonly text: string;
  /** The values that are accepted; errors print it after "is not". */
  readonly expected: string;
  /** Name of the value in help; undefined for a switch. */
  readonly valueName: string | undefined;
  /** The default as help and documentation print it. */
  readonly fallback: string;
  readonly isRepeatable?: boolean;
  /** `--help-all` lists it at the end of its group. */
  readonly isAdvanced?: boolean;
  /** `funknode config` and errors never print the value. */
  readonly isSecret?: boolean;
  /** In a settings file an empty value is as good as none. */
  readonly mayBeEmpty?: boolean;
  /** The option is accepted for compatibility and changes nothing: why. */
  readonly idle?: string;
  readonly aliases?: readonly OptionAlias[];
  /** The documented name, if the option was renamed after a release. The name that its key gives stays valid. */
  readonly renamedTo?: string;
}

export interface Option<Value> {
  readonly schema: Schema<Value>;
  readonly meta: OptionMeta;
}

export type OptionTable<Values> = { readonly [Key in keyof Values]: Option<Values[Key]> };

/** The lowest and the highest value. */
type Range = readonly [low: number, high: number];
type Described = Pick<OptionMeta, 'group' | 'text' | 'isAdvanced' | 'aliases' | 'renamedTo'>;

export function option<Value>(schema: Schema<Value>, meta: OptionMeta): Option<Value> {
  return { schema, meta };
}

export function switchOption(isOn: boolean, described: Described): Option<boolean> {
  const meta = { ...described, expected: 'true or false', valueName: undefined, fallback: String(isOn) };
  return { schema: toggle().default(isOn), meta };
}

export function countOption(range: Range, usual: number, described: Described): Option<number> {
  const meta = { ...described, expected: countsText(range), valueName: 'count', fallback: String(usual) };
  return { schema: whole(...range).default(usual), meta };
}

/** Range and default in milliseconds. */
export function durationOption(range: Range, usualMs: number, described: Described): Option<number> {
  const meta = {
    ...described,
    expected: durationsText(range),
    valueName: 'duration',
    fallback: formatExactDuration(usualMs),
  };
  return { schema: duration(...range).default(usualMs), meta };
}

export function countsText([low, high]: Range): string {
  return `a whole number from ${low} to ${high}`;
}

export function durationsText([low, high]: Range): string {
  return `a duration from ${formatExactDuration(low)} to ${formatExactDuration(high)}`;
}
