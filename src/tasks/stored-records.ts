/** Follows a set's configs, fences and pauses in the store. After the first read, a change costs the same in a set of any size. */
import { sleep } from '../api/abortable.ts';
import type { NodeHandle } from '../api/node-handle.ts';
import { TASK_PAGE_KEYS, type TaskKv, taskPrefix } from '../api/task-store.ts';
import { timersOf } from '../api/timers-of.ts';
import { backoffMs } from '../base/backoff.ts';
import { compareBytes, utf8 } from '../base/bytes.ts';
import type { KeyValue, KvEvent, Revision } from '../model/kv/kv.ts';
import { errorMessage } from '../model/text/error-text.ts';
import type { MarkPart } from './idle-marks.ts';

const RETRY_MS = 10;
const RETRY_MS_MAX = 2_000;
/** While the values are as small as they usually are, a page has this many keys. */
const SMALL_PAGE_KEYS = 2_000;
const PAGE_BYTES = 2 * 1024 * 1024;

export interface StoredConfig {
  readonly text: string;
  /** These identify the task, which may have been deleted and created again, and this version of its config. */
  readonly createRevision: Revision;
  readonly modRevision: Revision;
}

/** What a run starts from. A run whose version is outdated must stop. */
export interface TaskVersion {
  readonly config: StoredConfig | undefined;
  /** The revision at which the state was last replaced from outside, or 0. */
  readonly fence: Revision;
}

export interface RecordsListener {
  /** Called with the key whose config, fence or pause has changed, or with undefined if any may have. */
  onChange(key: string | undefined): void;
  onProblem(text: string): void;
}

export class StoredRecords {
  configs: Map<string, StoredConfig> = new Map();
  /** The revision of each task's marks. */
  readonly marks: Readonly<Record<MarkPart, Map<string, Revision>>> = { fence: new Map(), 'pause-pending': new Map() };
  /** It is false until the records have been read, and while they are read again. No task may start meanwhile. */
  isCurrent = false;
  /** The keys of the pauses, without the set's prefix. */
  #pauses: Set<string> = new Set();
  readonly #prefix: string;
  readonly #listener: RecordsListener;

  constructor(set: string, listener: RecordsListener) {
    this.#prefix = taskPrefix(set);
    this.#listener = listener;
  }

  get hasPauses(): boolean {
    return this.#pauses.size > 0;
  }

  isPaused(key: string | number): boolean {
    return this.hasPauses && (this.#pauses.has('paused') || this.#pauses.has(`paused/${key}`));
  }

  /** Resolves when the signal is aborted. */
  async follow(handle: NodeHandle, kv: TaskKv, signal: AbortSignal): Promise<void> {
    for (let failures = 0; !signal.aborted; failures++) {
      const startedAt = handle.now();
      try {
        await this.#watch(handle, kv, signal);
        // On a node that has been removed, every watch ends at once.
        if (handle.now() - startedAt > RETRY_MS_MAX) failures = 0;
      } catch (error) {
        if (signal.aborted || (error as { readonly code?: unknown }).code === 'FUNK_STOPPED') return;
        this.#listener.onProblem(errorMessage(error));
      } finally {
        this.isCurrent = false;
      }
      await sleep(backoffMs(failures, RETRY_MS, RETRY_MS_MAX), signal, timersOf(handle)).catch(() => undefined);
    }
  }

  /** Reads the records, and then applies their changes until the watch ends, as it does when a snapshot arrives. */
  async #watch(handle: NodeHandle, kv: TaskKv, signal: AbortSignal): Promise<void> {
    const key = utf8(`${this.#prefix}config/`);
    const rangeEnd = utf8(`${this.#prefix}paused0`);
    let early: KvEvent[] | undefined = [];
    const pages: { readonly last: Uint8Array | undefined; readonly revision: Revision }[] = [];
    // The watch starts first, because the store may keep no history. It can therefore report what a page already shows.
    const apply = ({ kind, kv: changed }: KvEvent): void => {
      if (changed.modRevision > (pages.at(-1)?.revision ?? 0)) pages.length = 0;
      const page = pages.find(({ last }) => last === undefined || compareBytes(changed.key, last) <= 0);
      if (changed.modRevision > (page?.revision ?? 0)) this.#listener.onChange(this.#set(changed, kind === 'put'));
    };
    let isOver = false;
    let end: () => void = () => undefined;
    const ended = new Promise<void>((resolve) => {
      end = () => {
        [isOver, this.isCurrent] = [true, false];
        resolve();
      };
    });
    const watch = handle.store.watch({ key, rangeEnd, startRevision: 0, prevKv: false }, (outcome) => {
      if (outcome.kind !== 'events') end();
      else for (const event of outcome.events) early === undefined ? apply(event) : early.push(event);
    });
    signal.addEventListener('abort', end);
    try {
      const found: KeyValue[][] = [];
      for (let from = key, limit = TASK_PAGE_KEYS, more = true; more;) {
        const page = await kv.range({ key: from, end: rangeEnd }, { limit, signal });
        const last = page.more ? page.kvs.at(-1)?.key : undefined;
        const largest = page.kvs.reduce((most, { value }) => Math.max(most, value.length), 1);
        found.push([...page.kvs]);
        pages.push({ last, revision: page.revision });
        [from, more] = [Buffer.concat([last ?? from, Buffer.of(0)]), page.more];
        limit = Math.max(TASK_PAGE_KEYS, Math.min(SMALL_PAGE_KEYS, Math.floor(PAGE_BYTES / largest)));
      }
      if (isOver) return;
      [this.configs, this.#pauses] = [new Map(), new Set()];
      for (const marks of Object.values(this.marks)) marks.clear();
      for (const page of found.splice(0)) for (const entry of page) this.#set(entry, true);
      for (const event of early) apply(event);
      [early, this.isCurrent] = [undefined, true];
      this.#listener.onChange(undefined);
      await ended;
    } finally {
      signal.removeEventListener('abort', end);
      watch.close();
    }
  }

  /** Returns the task's key, or undefined for the pause of the whole set. */
  #set({ key, value, createRevision, modRevision }: KeyValue, exists: boolean): string | undefined {
    const name = Buffer.from(key).toString().slice(this.#prefix.length);
    const task = name.slice(name.indexOf('/') + 1);
    const [part] = name.split('/', 1);
    if (part === 'fence' || part === 'pause-pending') {
      if (exists) this.marks[part].set(task, modRevision);
      else this.marks[part].delete(task);
    } else if (part !== 'config') this.#pauses[exists ? 'add' : 'delete'](name);
    else if (exists) this.configs.set(task, { text: Buffer.from(value).toString(), createRevision, modRevision });
    else this.configs.delete(task);
    return name.includes('/') ? task : undefined;
  }
}
