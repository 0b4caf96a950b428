/**
 * Keeps the history of a node in two files: when the newer one is full, it takes the place of the older one. So between half the limit and all of it is
 * there. Without a folder the newest records stay in memory.
 */
import { appendFile, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { renameAsync } from '../../io/platform/files.ts';
import type { HistoryKind, HistoryRecord } from '../../model/history.ts';
import type { History } from '../../model/ports/history.ts';
import { abbreviated } from '../../model/text/printed-text.ts';

/** Of each of the two files: some 8,000 records. */
const FILE_BYTES_MAX: number = 1 << 20;
const IN_MEMORY_MAX = 1_000;
/** Of each kind. A cluster that flaps, or a caller who is refused and asks again, must not fill the files: beyond them only the number is kept. */
const RECORDS_PER_MINUTE = 100;
const MINUTE_MS = 60_000;
const TEXT_MAX = 1_000;

export interface HistoryFileOptions {
  /** Undefined: in memory. */
  readonly folder: string | undefined;
  /** In milliseconds since 1970. */
  readonly wall: () => number;
  /** Called once for each kind of failure; the records go on in memory. */
  readonly onFailure: (text: string) => void;
  /** 1 MiB unless given. */
  readonly fileBytesMax?: number;
}

export class HistoryFile implements History {
  readonly #options: HistoryFileOptions;
  /** Without a folder: all. With one: those that are not in the file yet. */
  #records: HistoryRecord[] = [];
  #writing: Promise<void> | undefined;
  #failure = '';
  #minute = 0;
  readonly #inMinute: Map<HistoryKind, number> = new Map();
  /** Of the newer file; undefined before the first write. */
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

  async read(): Promise<readonly HistoryRecord[]> {
    const { folder } = this.#options;
    if (folder === undefined) return inOrder(this.#records);
    await this.written();
    const texts = await Promise.all([oldFile(folder), newFile(folder)].map(textOf));
    return inOrder([...texts.flatMap(recordsIn), ...this.#records]);
  }

  /** Resolves when all records so far are in the file, or could not be written. */
  async written(): Promise<void> {
    await this.#writing;
  }

  #add(record: HistoryRecord): void {
    this.#records.push(record);
    if (this.#records.length > IN_MEMORY_MAX) this.#records.shift();
    const { folder } = this.#options;
    if (folder !== undefined) this.#writing ??= this.#write(folder);
  }

  async #write(folder: string): Promise<void> {
    // What comes in the same turn of the event loop is written together.
    await Promise.resolve();
    while (this.#records.length > 0) {
      const batch = this.#records;
      this.#records = [];
      try {
        await this.#append(folder, batch.map((record) => `${JSON.stringify(record)}\n`).join(''));
        this.#failure = '';
      } catch (error) {
        this.#records = [...batch, ...this.#records].slice(-IN_MEMORY_MAX);
        const text = `failed to write the event history: ${String(error)}`;
        if (text !== this.#failure) this.#options.onFailure(text);
        this.#failure = text;
        break;
      }
    }
    this.#writing = undefined;
  }

  async #append(folder: string, text: string): Promise<void> {
    const { fileBytesMax = FILE_BYTES_MAX } = this.#options;
    const path = newFile(folder);
    let start = '';
    if (this.#bytes === undefined) {
      this.#bytes = await sizeOf(path);
      // The process may have ended in the middle of a line.
      if (this.#bytes > 0) start = '\n';
    }
    if (this.#bytes > 0 && this.#bytes + text.length > fileBytesMax) {
      await renameAsync(path, oldFile(folder));
      this.#bytes = 0;
      start = '';
    }
    await appendFile(path, start + text, { mode: 0o600 });
    this.#bytes += Buffer.byteLength(start + text);
  }
}

/** Moves backdated shard moves to their place. A full sort would mix up the records after the clock was set back. */
function inOrder(records: readonly HistoryRecord[]): HistoryRecord[] {
  const ordered: HistoryRecord[] = [];
  for (const record of records) {
    const belongsAfter = ({ at }: HistoryRecord): boolean => at <= record.at || at > record.at + MINUTE_MS;
    ordered.splice(record.kind === 'map' ? ordered.findLastIndex(belongsAfter) + 1 : ordered.length, 0, record);
  }
  return ordered;
}

function newFile(folder: string): string {
  return join(folder, 'EVENTS');
}

function oldFile(folder: string): string {
  return join(folder, 'EVENTS.old');
}

async function sizeOf(path: string): Promise<number> {
  try {
    return (await stat(path)).size;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return 0;
    throw error;
  }
}

async function textOf(path: string): Promise<string> {
  try {
    return await readFile(path, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return '';
    throw error;
  }
}

/** Lines that are no records, such as one that was cut off by a crash, are left out. */
function recordsIn(text: string): HistoryRecord[] {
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
