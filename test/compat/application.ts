/**
 * Defines the application that wrote the `application` data set, and that continues with it. The recorded data depends
 * on the names and values in this file, so do not change them.
 */
import { join } from 'node:path';
import type * as entitiesLibrary from '../../src/entities.ts';
import type * as library from '../../src/index.ts';
import { type Build, importEntry } from './build.ts';

export const NODE_ID = 'app';
/**
 * The same data is written twice: once before the snapshot, and once after it so that it exists only in the log. Each
 * location is also a namespace of the recipes, and a prefix of the entity keys.
 */
export const LOCATIONS = ['snapshot', 'log'] as const;
export type StorageLocation = (typeof LOCATIONS)[number];
/** The namespace with keys that are attached to leases, which expire soon after the node starts. */
export const LEASED = 'leased';
export const EVERY_SECOND = '* * * * * *';
export const DISTANT_ALARM: Date = new Date('9000-01-01T00:00:00Z');
/** There are enough items for their numeric and alphabetical orders to differ. */
export const WAITING_ITEMS: readonly string[] = Array.from({ length: 20 }, (_, index) => `waiting ${index}`);

const NUMBERS: readonly unknown[] = [Number.NEGATIVE_INFINITY, 2n ** 70n];
/** One value of each type that an entity can save. */
export const EVERY_TYPE: Readonly<Record<string, unknown>> = {
  json: [null, true, -1.5, 'Wert\n\t\0\'"\\ 値 🗝'],
  missing: undefined,
  numbers: NUMBERS,
  map: new Map([[1, new Set(['a', 'b'])]]),
  date: new Date(1_234_567_890_123),
  bytes: [Buffer.of(0, 255), Uint8Array.of(1, 128)],
  resemblesTag: { $: 'Date', v: 0 },
};
/** Releases before 0.11.0 also saved NaN, which must still be read. */
export const EVERY_TYPE_AND_NAN: unknown = { ...EVERY_TYPE, numbers: [Number.NaN, ...NUMBERS] };

/** The values that differ between recordings. Times are in Unix milliseconds. */
export interface WrittenFacts {
  readonly retriedItemId: string;
  readonly deadItemId: string;
  readonly completedRunAt: number;
  readonly failedRunAt: number;
  readonly lockToken: number;
  /** The first time of a yearly timetable that has never run. Since 0.7.0, whose data also has expiring records. */
  readonly firstPlannedAt?: number;
  /** Set since 0.11.0, whose entities refuse to save NaN. */
  readonly omitsNaN?: true;
}

export interface Journal extends entitiesLibrary.Entity {
  /** Returns the new number of entries. */
  append(entry: unknown, alarm?: number | Date): number;
  /** Appends to another journal with a nested call. */
  forward(key: string, entry: unknown): Promise<number>;
  read(): { readonly entries: unknown[]; readonly alarm: Date | undefined };
  /** Returns whether the fencing token is higher than it was for the last entry. */
  hasHigherToken(): boolean;
  remove(): void;
}

export interface Journals extends AsyncDisposable {
  get(key: string): entitiesLibrary.EntityRef<Journal>;
}

export interface JournalOptions extends entitiesLibrary.EntitiesOptions {
  readonly onAlarm?: (key: string) => void;
}

export const TIMEOUT_MS = 60_000;

/** Starts an embedded node whose data directory is in `directory`. */
export async function startApplicationNode(
  build: Build,
  directory: string,
  options: library.NodeOptions = {},
): Promise<library.FunkNode> {
  const { FunkNode } = await importEntry<typeof library>(build, '.');
  const endpoints = ['serf', 'raft', 'management', 'liveness', 'http', 'client'];
  const node = new FunkNode({
    ...(Object.fromEntries(endpoints.map((name) => [`${name}Endpoint`, '127.0.0.1:0'])) as library.NodeOptions),
    clusterName: 'compat-application',
    nodeId: NODE_ID,
    interface: '127.0.0.1',
    dataDir: join(directory, NODE_ID),
    ...options,
  });
  await node.start();
  return node;
}

/** Runs the `Journal` entities on a node of the same build. */
export async function openJournals(
  build: Build,
  node: library.FunkNode,
  { onAlarm, ...options }: JournalOptions = {},
): Promise<Journals> {
  const { Entity, entities } = await importEntry<typeof entitiesLibrary>(build, './entities');
  class JournalEntity extends Entity implements Journal {
    state = { entries: [] as unknown[], token: 0 };

    append(entry: unknown, alarm?: number | Date): number {
      if (alarm !== undefined) this.setAlarm(alarm);
      this.state.token = this.fencingToken;
      return this.state.entries.push(entry);
    }

    forward(key: string, entry: unknown): Promise<number> {
      return this.entities.get(JournalEntity, key, { timeoutMs: TIMEOUT_MS }).append(entry);
    }

    read(): ReturnType<Journal['read']> {
      return { entries: this.state.entries, alarm: this.alarm };
    }

    hasHigherToken(): boolean {
      return this.fencingToken > this.state.token;
    }

    remove(): void {
      this.destroy();
    }

    onAlarm(): void {
      this.append('alarm');
      onAlarm?.(this.key);
    }
  }
  const app = entities(node, { Journal: JournalEntity }, options);
  return {
    get: (key) => app.get(JournalEntity, key, { timeoutMs: TIMEOUT_MS }),
    [Symbol.asyncDispose]: () => app.close(),
  };
}
