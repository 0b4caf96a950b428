/**
 * A node that hosts entities, calls them continuously, and appends each outcome to a history file. Its argument is a
 * {@link ClientSettings} as JSON. SIGTERM stops it gracefully.
 */
import { openSync, writeSync } from 'node:fs';
import { basename } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Entity } from '../../../src/entities.ts';
import { EntityRuntime } from '../../../src/entities/runtime.ts';
import type { EntityStore } from '../../../src/entities/store/store.ts';
import { decodeValue } from '../../../src/entities/values.ts';
import { FunkNode, type NodeOptions } from '../../../src/index.ts';
import { type Entry, impatientOptions, type Operation } from '../support/entity-history.ts';
import { testRandom } from '../support/test-random.ts';

export interface ClientSettings {
  readonly node: NodeOptions;
  readonly history: string;
  readonly postgres: string | undefined;
  /** Whether to plant a bug: writes ignore the version that they require. */
  readonly isUnfenced: boolean;
  /** Whether to run an older version of the application, whose bells have no alarms. */
  readonly isOld: boolean;
  /** How far the wall clock of this process's entities is ahead. */
  readonly skewMs: number;
}

export type Command =
  | { readonly keys: readonly string[] }
  /** Whether to hold back the next write to a ledger. False releases it. */
  | { readonly hold: boolean }
  /** Asks for the {@link Activity}. */
  | { readonly activity: true }
  /** Asks for the {@link FinalState}. */
  | { readonly ledgers: string[]; readonly alarms: string[] };

export interface Activity {
  /** The number of unfinished calls. */
  readonly calls: number;
  /** Whether a write has been held back and has not finished yet. */
  readonly isHolding: boolean;
}

export interface FinalState {
  /** The ledgers as their owners return them. */
  readonly ledgers: [string, Entry[]][];
  /** The ledgers as the next owners would load them. */
  readonly stored: [string, Entry[]][];
  readonly rings: [string, number][];
}

const settings = JSON.parse(process.argv[2] ?? '') as ClientSettings;
const random = testRandom(basename(settings.history));
const history = openSync(settings.history, 'a');
const now = (): number => Number(process.hrtime.bigint()) / 1e6;
const record = (operation: Operation): void => void writeSync(history, `${JSON.stringify(operation)}\n`);

class Ledger extends Entity {
  state: Entry[] = [];
  append(id: string): number {
    return this.state.push([id, this.fencingToken, process.pid]);
  }
  length(): number {
    return this.state.length;
  }
  refuse(): void {
    throw new RangeError(`refused at ${this.state.length}`);
  }
  entries(): Entry[] {
    return this.state;
  }
}

/** Appends through a second entity, so that a failover can run the nested call again. */
class Clerk extends Entity {
  state = 0;
  async append(key: string, id: string): Promise<number> {
    const ledger = this.entities.get(Ledger, key);
    const note = (step: string, outcome: unknown): void =>
      record({ kind: 'nested', key, id: `${id} (${step})`, outcome: String(outcome), start: now(), end: now() });
    record({ kind: 'started', key, id, start: now(), end: now() });
    note('read', await ledger.length());
    await ledger.refuse().catch((error: unknown) => error instanceof RangeError && note('error', error));
    const length = await ledger.append(id);
    note('write', length);
    this.state += 1;
    return length;
  }
}

/** Nothing calls a bell between `arm` and the end of the run, so only its saved alarm can wake it. */
class Bell extends Entity {
  state = 0;
  arm(): void {
    this.setAlarm(2_000);
  }
  onAlarm(): void {
    this.state += 1;
    record({ kind: 'rang', key: this.key, start: now(), end: now() });
  }
  rings(): number {
    return this.state;
  }
}

if (settings.isOld) for (const method of ['arm', 'onAlarm']) Reflect.deleteProperty(Bell.prototype, method);

let mustHold = false;
let isHolding = false;
let unfinishedCalls = 0;

/** Delays writes and their responses, so that faults often find one in flight. */
const slowStore = (store: EntityStore): EntityStore => ({
  read: (entity) => store.read(entity),
  due: (before, after, limit) => store.due(before, after, limit),
  close: () => store.close(),
  write: async (changes) => {
    const isHeld = mustHold && !isHolding && changes.some(({ entity }) => entity.startsWith('Ledger/'));
    isHolding ||= isHeld;
    try {
      do await sleep(random.next() * 20);
      while (isHeld && mustHold);
      const rows = settings.isUnfenced ? await Promise.all(changes.map(({ entity }) => store.read(entity))) : [];
      const versions = await store.write(changes.map((change, at) => ({ ...change, from: rows[at] ?? change.from })));
      await sleep(random.next() * 10);
      return versions;
    } finally {
      if (isHeld) isHolding = false;
    }
  },
});

const node = new FunkNode(settings.node);
const { postgres } = settings;
const onError = (_error: unknown, key: string): void => record({ kind: 'reported', key, start: now(), end: now() });
const options = { ...(postgres !== undefined && { postgres }), onError };
const runtime: EntityRuntime = new EntityRuntime(node, { Ledger, Clerk, Bell }, options, slowStore);
const { app, store } = Object.assign(runtime, { wall: () => Date.now() + settings.skewMs });
let keys: readonly string[] = [];
let calls = 0;

async function callOnce(key: string): Promise<void> {
  const id = `${process.pid}.${calls++}`;
  const start = now();
  const dice = random.next();
  const options = impatientOptions(() => random.next(), 150);
  const isPatient = Object.keys(options).length === 0;
  const ledger = app.get(Ledger, key, options);
  try {
    if (dice < 0.05) {
      await app.get(Bell, id).arm();
      record({ kind: 'armed', key: id, start, end: now() });
    } else if (dice < 0.3) record({ kind: 'read', key, start, length: await ledger.length(), end: now() });
    else {
      // A call that may be given up has its own clerk, so that a report to `onError` identifies it.
      const clerk = app.get(Clerk, isPatient ? `clerk-${calls % 20}` : id, options);
      const length = await (dice < 0.5 ? clerk.append(key, id) : ledger.append(id));
      record({ kind: 'append', key, id, start, length, end: now() });
    }
  } catch (error) {
    // The rejection is the report, unless the call had been given up.
    const wasStopped = (error as { readonly cause?: { readonly code?: string } }).cause?.code === 'FUNK_STOPPED';
    if (isPatient || wasStopped) onError(error, `Clerk/${id}`);
    // The nested call is not rolled back when the outer one fails.
    const isUnknown = dice < 0.5 || options.signal?.aborted === true;
    const code = isUnknown ? 'FUNK_OUTCOME_UNKNOWN' : String((error as { readonly code?: string }).code);
    record({ kind: 'failed', key, id, start, code, reason: String(error), end: now() });
  }
}

async function callForever(): Promise<void> {
  for (;;) {
    await sleep(10);
    if (keys.length === 0) continue;
    unfinishedCalls += 1;
    await callOnce(keys[Math.floor(random.next() * keys.length)] as string);
    unfinishedCalls -= 1;
  }
}

async function readFinalState(ledgers: readonly string[], alarms: readonly string[]): Promise<FinalState> {
  const patient = { timeoutMs: 60_000 };
  const readAll = <T>(names: readonly string[], read: (key: string) => Promise<T>): Promise<[string, T][]> =>
    Promise.all(names.map(async (key): Promise<[string, T]> => [key, await read(key)]));
  const load = async (key: string): Promise<Entry[]> => {
    const row = await store.read(`Ledger/${key}`);
    return row?.state ? (decodeValue(row.state) as Entry[]) : [];
  };
  return {
    ledgers: await readAll(ledgers, (key) => app.get(Ledger, key, patient).entries()),
    stored: await readAll(ledgers, load),
    rings: await readAll(alarms, (key) => app.get(Bell, key, patient).rings()),
  };
}

async function obey(command: Command): Promise<void> {
  if ('keys' in command) keys = command.keys;
  else if ('hold' in command) mustHold = command.hold;
  else if ('activity' in command) process.send?.({ calls: unfinishedCalls, isHolding } satisfies Activity);
  else process.send?.(await readFinalState(command.ledgers, command.alarms));
}

process.on('message', (command: Command) => void obey(command));
process.on('disconnect', () => process.exit(1));
process.on('SIGTERM', () => void node.stop().then(() => process.exit(0)));
for (let loop = 0; loop < 8; loop++) void callForever();
await node.start();
