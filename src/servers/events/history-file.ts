/**
 * Stores a node's event history in two files. When the newer file is full, it replaces the older one, so the history
 * uses between 50% and 100% of the size limit. If no directory is configured, the most recent records are kept in
 * memory.
 */
import { appendFile, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { renameAsync } from '../../io/platform/files.ts';
import type { HistoryKind, HistoryRecord } from '../../model/node/history.ts';
import type { History } from '../../model/ports/history.ts';
import { abbreviated } from '../../model/text/printed-text.ts';
import { errorMessage } from '../../model/text/error-text.ts';

/** The maximum size of each of the two files. It is enough for about 8,000 records. */
const FILE_BYTES_MAX: number = 1 << 20;
const IN_MEMORY_MAX = 1_000;
/**
 * The rate limit for each kind of record. Excess records are counted but not stored, so that a flapping cluster or a
 * rejected caller that keeps retrying cannot fill the files.
 */
const RECORDS_PER_MINUTE = 100;
const MINUTE_MS = 60_000;
const TEXT_MAX = 1_000;
/** Parsing full files takes tens of milliseconds, so readers share the result for this long if nothing is added. */
const SHARED_MS = 5_000;

export interface HistoryFileOptions {
  /** The directory for the files, or undefined to keep the history in memory. */
  readonly directory: string | undefined;
  /** Returns the time in milliseconds since the Unix epoch. */
  readonly wall: () => number;
  /** Called once for each distinct write failure. Records are still kept in memory. */
  readonly onFailure: (text: string) => void;
  /** The maximum size of each file. The default is 1 MiB. */
  readonly fileBytesMax?: number;
}

interface Reading {
  /** The number of records that had been added when it started. */
  readonly added: number;
  readonly records: Promise<readonly HistoryRecord[]>;
}

export class HistoryFile implements History {
  readonly #options: HistoryFileOptions;
  /** The records that have not been written to the file yet, or all records if there is no directory. */
  #records: HistoryRecord[] = [];
  #added = 0;
  #reading: Reading | undefined;
  #writing: Promise<void> | undefined;
  #failure = '';
  #minute = 0;
  readonly #inMinute: Map<HistoryKind, number> = new Map();
  /** The size of the newer file, or undefined before the first write. */
  #bytes: number | undefined;

  constructor(options: HistoryFileOptions) {
    this.#options = options;
  }

  note(record: Omit<HistoryRecord, 'at'>, ageMs = 0): void {
    const at = this.#options.wall();
    const minute = Math.floor(at / MINUTE_MS);
    if (minute !== this.#minute) {
      for (const [kind, count] of this.#inMinute) {
        const left = count - RECORDS_PER_MINUTE;
        if (left > 0)
          this.#add({
            at,
            kind,
            text: `${left} more events of this kind occurred in that minute and were not recorded`,
          });
      }
      this.#inMinute.clear();
      this.#minute = minute;
    }
    const count = (this.#inMinute.get(record.kind) ?? 0) + 1;
    this.#inMinute.set(record.kind, count);
    if (count <= RECORDS_PER_MINUTE)
      this.#add({ at: at - Math.floor(ageMs), ...record, text: abbreviated(record.text).slice(0, TEXT_MAX) });
  }

  /** The files are read by at most one caller at a time, and the others share its result. */
  async read(): Promise<readonly HistoryRecord[]> {
    const earlier = this.#reading;
    if (earlier !== undefined && earlier.added < this.#added) {
      await earlier.records;
      this.#forget(earlier.added);
    }
    this.#reading ??= this.#startReading();
    return await this.#reading.records;
  }

  /** Resolves when all records so far have been written, or writing them has failed. */
  async written(): Promise<void> {
    await this.#writing;
  }

  #startReading(): Reading {
    const added = this.#added;
    const records = this.#readAll();
    const forget = this.#forget.bind(this, added);
    records.then(() => setTimeout(forget, SHARED_MS).unref(), forget);
    return { added, records };
  }

  #forget(added: number): void {
    if (this.#reading?.added === added) this.#reading = undefined;
  }

  async #readAll(): Promise<readonly HistoryRecord[]> {
    const { directory } = this.#options;
    if (directory === undefined) return orderRecords(this.#records);
    await this.written();
    const texts = await Promise.all([oldFile(directory), newFile(directory)].map(readTextOrEmpty));
    return orderRecords([...texts.flatMap(parseRecords), ...this.#records]);
  }

  #add(record: HistoryRecord): void {
    this.#added += 1;
    this.#records.push(record);
    if (this.#records.length > IN_MEMORY_MAX) this.#records.shift();
    const { directory } = this.#options;
    if (directory !== undefined) this.#writing ??= this.#write(directory);
  }

  async #write(directory: string): Promise<void> {
    // Yield once, so that all records from the same event loop turn are written together.
    await Promise.resolve();
    while (this.#records.length > 0) {
      const batch = this.#records;
      this.#records = [];
      try {
        await this.#append(directory, batch.map((record) => `${JSON.stringify(record)}\n`).join(''));
        this.#failure = '';
      } catch (error) {
        this.#records = [...batch, ...this.#records].slice(-IN_MEMORY_MAX);
        const text = `failed to write the event history: ${errorMessage(error)}`;
        if (text !== this.#failure) this.#options.onFailure(text);
        this.#failure = text;
        break;
      }
    }
    this.#writing = undefined;
  }

  async #append(directory: string, text: string): Promise<void> {
    const { fileBytesMax = FILE_BYTES_MAX } = this.#options;
    const path = newFile(directory);
    let start = '';
    if (this.#bytes === undefined) {
      this.#bytes = await sizeOf(path);
      // The previous process may have exited in the middle of a line.
      if (this.#bytes > 0) start = '\n';
    }
    if (this.#bytes > 0 && this.#bytes + text.length > fileBytesMax) {
      await renameAsync(path, oldFile(directory));
      this.#bytes = 0;
      start = '';
    }
    await appendFile(path, start + text, { mode: 0o600 });
    this.#bytes += Buffer.byteLength(start + text);
  }
}

/**
 * Inserts backdated shard move records at their chronological position. A full sort is avoided because it would
 * scramble the records if the clock had been set back.
 */
function orderRecords(records: readonly HistoryRecord[]): HistoryRecord[] {
  const ordered: HistoryRecord[] = [];
  for (const record of records) {
    const belongsAfter = ({ at }: HistoryRecord): boolean => at <= record.at || at > record.at + MINUTE_MS;
    ordered.splice(record.kind === 'map' ? ordered.findLastIndex(belongsAfter) + 1 : ordered.length, 0, record);
  }
  return ordered;
}

function newFile(directory: string): string {
  return join(directory, 'EVENTS');
}

function oldFile(directory: string): string {
  return join(directory, 'EVENTS.old');
}

async function sizeOf(path: string): Promise<number> {
  try {
    return (await stat(path)).size;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return 0;
    throw error;
  }
}

async function readTextOrEmpty(path: string): Promise<string> {
  try {
    return await readFile(path, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return '';
    throw error;
  }
}

/** Parses the records in a file, skipping invalid lines such as one that was truncated by a crash. */
function parseRecords(text: string): HistoryRecord[] {
  return text.split('\n').flatMap((line) => {
    if (line === '') return [];
    try {
      const record = JSON.parse(line) as Partial<HistoryRecord> | null;
      const isRecord =
        typeof record?.at === 'number' && typeof record.kind === 'string' && typeof record.text === 'string';
      return isRecord ? [record as HistoryRecord] : [];
    } catch {
      return [];
    }
  });
}
