/** What one row of the option table says, and makers for the usual kinds of rows, which write bounds and default only once. */
import { duration, toggle, whole } from './option-values.ts';
import type { Schema } from './schema.ts';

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
    | 'Finding others'
    | 'Shards'
    | 'Standalone etcd'
    | 'Data'
    | 'Encryption'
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
  /** Listed by `--help-all` only. */
  readonly isAdvanced?: boolean;
  /** `funknode config` and errors never print the value. */
  readonly isSecret?: boolean;
  /** In a settings file an empty value is as good as none. */
  readonly mayBeEmpty?: boolean;
  /** The option is accepted for compatibility and changes nothing: why. */
  readonly idle?: string;
  readonly aliases?: readonly OptionAlias[];
}

export interface Option<Value> {
  readonly schema: Schema<Value>;
  readonly meta: OptionMeta;
}

export type OptionTable<Values> = { readonly [Key in keyof Values]: Option<Values[Key]> };

/** The lowest and the highest value. */
type Range = readonly [low: number, high: number];
type Described = Pick<OptionMeta, 'group' | 'text' | 'isAdvanced' | 'aliases'>;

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
  const meta = { ...described, expected: durationsText(range), valueName: 'duration', fallback: durationText(usualMs) };
  return { schema: duration(...range).default(usualMs), meta };
}

export function countsText([low, high]: Range): string {
  return `a whole number from ${low} to ${high}`;
}

export function durationsText([low, high]: Range): string {
  return `a duration from ${durationText(low)} to ${durationText(high)}`;
}

export function durationText(ms: number): string {
  if (ms >= 3_600_000 && ms % 3_600_000 === 0) return `${ms / 3_600_000}h`;
  return ms >= 1_000 && ms % 1_000 === 0 ? `${ms / 1_000}s` : `${ms}ms`;
}
