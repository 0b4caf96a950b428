/** Turns the options of `funkctl shards set`, `unset`, `plan` and `resize` into requests. */
import type { ShardSettingsChange } from '../../../src/client.ts';
import { parseDuration, SECOND_MS } from '../../../src/model/text/durations.ts';
import { EXIT_USAGE, ExitError } from '../exit-codes.ts';

export interface SetFlags {
  readonly balance?: string;
  readonly replicas?: string;
  readonly moveCap?: string;
  readonly workerQuarantine?: string;
  readonly weight: readonly string[];
  readonly cost: readonly string[];
  readonly pin: readonly string[];
  readonly avoid: readonly string[];
  readonly exclude: readonly string[];
}

export interface PlanFlags {
  readonly without: readonly string[];
  readonly with: readonly string[];
  readonly withReplicas?: string;
  readonly withMoveCap?: string;
  readonly withWeight: readonly string[];
  readonly withCost: readonly string[];
  readonly withPin: readonly string[];
  readonly withAvoid: readonly string[];
  readonly withExclude: readonly string[];
}

export interface UnsetFlags {
  readonly balance?: boolean;
  readonly replicas?: boolean;
  readonly moveCap?: boolean;
  readonly workerQuarantine?: boolean;
  readonly weight: readonly string[];
  readonly cost: readonly string[];
  readonly pin: readonly string[];
  readonly avoid: readonly string[];
  readonly exclude: readonly string[];
}

export interface ResizeFlags {
  readonly done?: boolean;
  readonly abort?: boolean;
}

/** Must match `WORKER_QUARANTINE_MS` in `core/sharding`. */
const WORKER_QUARANTINE_DEFAULT_MS = 3_600_000;

export function setChange(flags: SetFlags): ShardSettingsChange {
  const change: ShardSettingsChange = {
    ...(flags.balance !== undefined && { balance: parseBalance(flags.balance) }),
    ...(flags.replicas !== undefined && { replicas: parseCount(flags.replicas, '--replicas') }),
    ...(flags.moveCap !== undefined && { moveCap: parseCount(flags.moveCap, '--move-cap') }),
    ...(flags.workerQuarantine !== undefined && { workerQuarantineMs: parseQuarantine(flags.workerQuarantine) }),
    ...(flags.weight.length > 0 && { nodeWeights: flags.weight.map(parseWeight) }),
    ...(flags.cost.length > 0 && { shardCosts: flags.cost.map(parseCost) }),
    ...(flags.pin.length > 0 && { pin: flags.pin.map((text) => parseRule(text, '--pin')) }),
    ...(flags.avoid.length > 0 && { avoid: flags.avoid.map((text) => parseRule(text, '--avoid')) }),
    ...(flags.exclude.length > 0 && { exclude: flags.exclude }),
  };
  return requireChange(change);
}

/** Builds the settings change for `plan`, which may be empty. */
export function plannedChange(flags: PlanFlags): ShardSettingsChange {
  const { withReplicas: replicas, withMoveCap: moveCap } = flags;
  return {
    ...(replicas !== undefined && { replicas: parseCount(replicas, '--with-replicas') }),
    ...(moveCap !== undefined && { moveCap: parseCount(moveCap, '--with-move-cap') }),
    nodeWeights: flags.withWeight.map(parseWeight),
    shardCosts: flags.withCost.map(parseCost),
    pin: flags.withPin.map((text) => parseRule(text, '--with-pin')),
    avoid: flags.withAvoid.map((text) => parseRule(text, '--with-avoid')),
    exclude: flags.withExclude,
  };
}

export function unsetChange(flags: UnsetFlags): ShardSettingsChange {
  return requireChange({
    ...(flags.balance === true && { balance: 'count' }),
    ...(flags.replicas === true && { replicas: 0 }),
    ...(flags.moveCap === true && { moveCap: 0 }),
    ...(flags.workerQuarantine === true && { workerQuarantineMs: WORKER_QUARANTINE_DEFAULT_MS }),
    ...(flags.weight.length > 0 && { nodeWeights: flags.weight.map((node) => ({ node, weight: undefined })) }),
    ...(flags.cost.length > 0 && {
      shardCosts: flags.cost.map((text) => ({ ...parseRange(text, '--cost'), cost: 1 })),
    }),
    ...(flags.pin.length > 0 && { unpin: flags.pin.map((text) => parseRange(text, '--pin')) }),
    ...(flags.avoid.length > 0 && { unavoid: flags.avoid.map((text) => parseRule(text, '--avoid')) }),
    ...(flags.exclude.length > 0 && { include: flags.exclude }),
  });
}

export function resizeChange(count: string | undefined, { done, abort }: ResizeFlags): ShardSettingsChange {
  const given = [count !== undefined, done === true, abort === true].filter(Boolean).length;
  if (given !== 1) throw usage('specify exactly one of: a new shard count, --done or --abort');
  if (count !== undefined) return { resize: { kind: 'begin', to: parseCount(count, 'the number of shards') } };
  return { resize: { kind: done === true ? 'done' : 'abort' } };
}

/** Parses a non-negative integer of at most nine digits. */
export function parseCount(text: string, what: string): number {
  if (!/^\d{1,9}$/.test(text)) throw usage(`${what} must be a whole number, not "${text}"`);
  return Number(text);
}

function parseBalance(text: string): 'count' | 'load' {
  if (text !== 'count' && text !== 'load') throw usage(`--balance must be count or load, not "${text}"`);
  return text;
}

function parseQuarantine(text: string): number {
  const ms = parseDuration(text, SECOND_MS);
  if (ms === undefined) throw usage(`--worker-quarantine ${text}: expected a duration such as 1h`);
  return Math.round(ms);
}

function parseWeight(text: string): { readonly node: string; readonly weight: number } {
  const [node, value] = splitPair(text, '--weight', 'node=number');
  const weight = Number(value);
  if (!(weight > 0)) throw usage(`--weight ${text}: the weight must be greater than 0`);
  return { node, weight };
}

function parseCost(text: string): { readonly from: number; readonly to: number; readonly cost: number } {
  const [shards, cost] = splitPair(text, '--cost', 'shards=number');
  return { ...parseRange(shards, '--cost'), cost: parseCount(cost, '--cost') };
}

function parseRule(text: string, flag: string): { readonly from: number; readonly to: number; readonly node: string } {
  const [shards, node] = splitPair(text, flag, 'shards=node');
  return { ...parseRange(shards, flag), node };
}

/** Parses a shard such as `7`, or a range such as `0-99`. */
function parseRange(text: string, flag: string): { readonly from: number; readonly to: number } {
  const match = /^(\d{1,9})(?:-(\d{1,9}))?$/.exec(text);
  if (match === null) throw usage(`${flag}: "${text}" is not a shard such as 7 or a range such as 0-99`);
  const from = Number(match[1]);
  return { from, to: match[2] === undefined ? from : Number(match[2]) };
}

function splitPair(text: string, flag: string, form: string): [string, string] {
  const at = text.indexOf('=');
  if (at <= 0 || at === text.length - 1) throw usage(`${flag} ${text}: expected ${form}`);
  return [text.slice(0, at), text.slice(at + 1)];
}

function requireChange(change: ShardSettingsChange): ShardSettingsChange {
  if (Object.keys(change).length === 0) throw usage('specify at least one setting; see --help');
  return change;
}

function usage(text: string): ExitError {
  return new ExitError(EXIT_USAGE, text);
}
