/**
 * A schedule describes a run by listing all its options and faults instead of deriving them from the seed. It is
 * recorded from a failing seed, usually after shrinking, and is kept as a regression test (testing.md 1). The seed
 * still determines everything between the faults: network delays and loss, disks, clocks, clients, and the details of
 * each fault.
 */
import { FAULT_FAMILIES, type PlannedFault, quietOptions, type SimulationOptions } from './options.ts';
import type { RunReport } from './swarm.ts';

/** The options that a list of faults does not determine. */
export type ScheduleOptions = Omit<SimulationOptions, 'faultEveryMs' | 'faultsLeftOut' | 'schedule'>;

export interface Schedule {
  /** The failure that this run originally had, or that it has with a planted bug. */
  readonly about: string;
  /** The name of the planted bug that the schedule must detect, if any. */
  readonly catches?: string;
  readonly options: ScheduleOptions;
  readonly faults: readonly PlannedFault[];
}

export function toSchedule(report: Pick<RunReport, 'options' | 'planned'>, about: string): Schedule {
  const { faultEveryMs: _, faultsLeftOut: __, schedule: ___, ...options } = report.options;
  return { about, options, faults: report.planned };
}

/** Returns overrides for `runSeed` that leave no option for the seed to determine. */
export function toOverrides({ options, faults }: Schedule): SimulationOptions {
  return quietOptions(options.seed, { ...options, schedule: faults });
}

/** Formats a schedule with one fault per line, so that schedules are easy to diff. */
export function formatSchedule({ faults, options, ...rest }: Schedule): string {
  const head = JSON.stringify({ ...rest, options: { ...options, snapshots: options.snapshots ?? null } }, undefined, 2);
  const lines = faults.map((fault) => `    ${JSON.stringify(fault)}`).join(',\n');
  return `${head.slice(0, -2)},\n  "faults": [${lines === '' ? '' : `\n${lines}\n  `}]\n}\n`;
}

export class ScheduleError extends Error {}

/**
 * Parses a schedule, or throws a {@link ScheduleError} that names the invalid field. A missing option is newer than the
 * file, and gets its value from a quiet run.
 */
export function parseSchedule(text: string): Schedule {
  const file = object(parsed(text), 'the schedule');
  for (const name of Object.keys(file))
    if (!['about', 'catches', 'options', 'faults'].includes(name)) throw new ScheduleError(`${name}: unknown field`);
  const { about, catches } = file;
  if (typeof about !== 'string') throw new ScheduleError('about: must be a string');
  if (catches !== undefined && typeof catches !== 'string') throw new ScheduleError('catches: must be a string');
  const options = parseScheduleOptions(object(file['options'], 'options'));
  const faults = list(file['faults'], 'faults').map(parseFault);
  for (const [place, { at }] of faults.entries())
    if (at < (faults[place - 1]?.at ?? 0))
      throw new ScheduleError(`faults[${place}].at: ${at} is earlier than the previous fault`);
  return { about, ...(catches !== undefined && { catches }), options, faults };
}

function parseScheduleOptions(given: Readonly<Record<string, unknown>>): ScheduleOptions {
  if (given['seed'] === undefined) throw new ScheduleError('options.seed: is missing');
  const seed = natural(given['seed'], 'options.seed');
  const { faultEveryMs: _, faultsLeftOut: __, schedule: ___, ...quiet } = quietOptions(seed);
  const read = Object.entries(given).map(([name, value]): readonly [string, unknown] => {
    if (!(name in quiet)) throw new ScheduleError(`options.${name}: no such option`);
    if (name === 'snapshots') return [name, parseSnapshots(value)];
    return [name, like(value, quiet[name as keyof typeof quiet], `options.${name}`)];
  });
  const options = { ...quiet, ...Object.fromEntries(read) };
  for (const [place, family] of options.faults.entries()) parseFamily(family, `options.faults[${place}]`);
  if (!Number.isInteger(options.voters) || options.voters < 1)
    throw new ScheduleError('options.voters: must be 1 or more');
  return options;
}

function parseSnapshots(value: unknown): SimulationOptions['snapshots'] {
  if (value === null) return undefined;
  return like(value, { entries: 0, trailing: 0 }, 'options.snapshots');
}

/** Checks that a value has the same shape as the default that it replaces. */
function like<T>(value: unknown, model: T, where: string): T {
  if (Array.isArray(model)) return list(value, where) as T;
  if (typeof model === 'object' && model !== null) {
    const given = object(value, where);
    for (const name of Object.keys(given))
      if (!(name in model)) throw new ScheduleError(`${where}.${name}: no such option`);
    for (const [name, part] of Object.entries(model)) like(given[name], part, `${where}.${name}`);
    return given as T;
  }
  if (typeof value === typeof model) return value as T;
  throw new ScheduleError(`${where}: must be a ${typeof model}, but is ${JSON.stringify(value) ?? 'missing'}`);
}

function parseFault(value: unknown, place: number): PlannedFault {
  const where = `faults[${place}]`;
  const fault = object(value, where);
  const { at } = fault;
  if (typeof at !== 'number' || !(at >= 0))
    throw new ScheduleError(`${where}.at: must be the number of milliseconds since fault injection started`);
  return {
    at,
    family: parseFamily(fault['family'], `${where}.family`),
    machine: natural(fault['machine'], `${where}.machine`),
    number: natural(fault['number'], `${where}.number`),
  };
}

function parseFamily(value: unknown, where: string): PlannedFault['family'] {
  const family = FAULT_FAMILIES.find((known) => known === value);
  if (family === undefined)
    throw new ScheduleError(`${where}: there is no fault ${JSON.stringify(value) ?? 'without a name'}`);
  return family;
}

function natural(value: unknown, where: string): number {
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return value;
  throw new ScheduleError(`${where}: must be a whole number, but is ${JSON.stringify(value) ?? 'missing'}`);
}

function list(value: unknown, where: string): readonly unknown[] {
  if (Array.isArray(value)) return value;
  throw new ScheduleError(`${where}: must be a list`);
}

function object(value: unknown, where: string): Readonly<Record<string, unknown>> {
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value as Record<string, unknown>;
  throw new ScheduleError(`${where}: must be an object`);
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new ScheduleError(`not JSON: ${error instanceof Error ? error.message : String(error)}`);
  }
}
