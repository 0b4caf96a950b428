/**
 * Saves the other nodes' Prometheus targets in the data directory. If another node dies while this one is restarting,
 * it is still listed afterward, so that alerts about it keep firing.
 */
import { readFile } from 'node:fs/promises';
import type { NodeHandle } from '../../api/node-handle.ts';
import { writeDurably } from '../../io/storage/durable-files.ts';
import { isGone, labelDispensable, type ScrapeTarget, scrapeTargets } from './service-discovery.ts';

const SAVE_EVERY_MS = 5_000;
/** How long a target is remembered. This matches how long gossip remembers failed members by default. */
const REMEMBERED_MS = 86_400_000;

interface SavedTarget {
  readonly target: ScrapeTarget;
  /** The time at which the node was last seen alive, in Unix milliseconds. */
  readonly seenMs: number;
}

export interface ScrapeStore {
  /** The path of the file in which the list is saved. */
  readonly path: string;
  /** Returns the Unix time in milliseconds. */
  readonly wall: () => number;
}

export class ScrapeList {
  readonly #handle: NodeHandle;
  readonly #memory: ScrapeStore | undefined;
  /** The remembered targets, keyed by node. */
  readonly #others: Map<string, SavedTarget>;
  /**
   * The members that gossip has seen since this node started. They are removed from the list when gossip removes them.
   */
  readonly #seen: Set<string> = new Set();
  readonly #timer: NodeJS.Timeout | undefined;
  #saved = '';
  #saving: Promise<void> = Promise.resolve();

  /** Loads the saved list. Without `memory`, nothing is saved. An unreadable file is replaced. */
  static async open(handle: NodeHandle, memory: ScrapeStore | undefined): Promise<ScrapeList> {
    const text = memory === undefined ? '' : await readFile(memory.path, 'utf8').catch(() => '');
    return new ScrapeList(handle, memory, parse(text));
  }

  private constructor(handle: NodeHandle, memory: ScrapeStore | undefined, remembered: readonly SavedTarget[]) {
    this.#handle = handle;
    this.#memory = memory;
    this.#others = new Map(remembered.map((one) => [nodeOf(one.target), one]));
    if (memory !== undefined) this.#timer = setInterval(() => this.#save(memory), SAVE_EVERY_MS).unref();
  }

  targets(): ScrapeTarget[] {
    const view = this.#handle.view();
    const now = this.#memory?.wall() ?? 0;
    const present = new Set(view.members.flatMap(({ name, status }) => (isGone(status) ? [] : [name])));
    for (const { name } of view.members) this.#seen.add(name);
    for (const [name, { seenMs }] of this.#others)
      if ((this.#seen.has(name) && !present.has(name)) || now - seenMs > REMEMBERED_MS) this.#others.delete(name);
    const known = scrapeTargets(view);
    const alive = new Set(view.members.flatMap(({ name, status }) => (status === 'alive' ? [name] : [])));
    for (const target of known) {
      const name = nodeOf(target);
      const seenMs = alive.has(name) ? now : (this.#others.get(name)?.seenMs ?? now);
      if (name !== view.id) this.#others.set(name, { target, seenMs });
    }
    const addresses = new Set(known.flatMap(({ targets }) => targets));
    // Skip a remembered node if another node has taken over its address.
    const remembered = [...this.#others].filter(
      ([name, { target }]) => !present.has(name) && !target.targets.some((address) => addresses.has(address)),
    );
    const all = [...known, ...remembered.map(([, { target }]) => target)];
    return labelDispensable(all, view).sort((a, b) => (nodeOf(a) < nodeOf(b) ? -1 : 1));
  }

  async close(): Promise<void> {
    clearInterval(this.#timer);
    if (this.#memory !== undefined) this.#save(this.#memory);
    await this.#saving;
  }

  #save({ path }: ScrapeStore): void {
    this.targets();
    const text = JSON.stringify([...this.#others.values()]);
    // Round the timestamps down to the hour, so that timestamp changes alone cause at most one write per hour.
    const facts = JSON.stringify(
      [...this.#others.values()].map(({ target, seenMs }) => [target, Math.floor(seenMs / 3_600_000)]),
    );
    if (facts === this.#saved) return;
    this.#saved = facts;
    this.#saving = this.#saving
      .then(() => writeDurably(path, text))
      // A full disk is reported elsewhere.
      .catch(() => undefined);
  }
}

function nodeOf({ labels }: ScrapeTarget): string {
  return labels['node'] ?? '';
}

function parse(text: string): SavedTarget[] {
  try {
    const read: unknown = JSON.parse(text);
    return Array.isArray(read) ? read.filter(isRemembered) : [];
  } catch {
    // The file is corrupt.
    return [];
  }
}

function isRemembered(value: unknown): value is SavedTarget {
  const { target, seenMs } = (value ?? {}) as Partial<SavedTarget>;
  const isText = (one: unknown): boolean => typeof one === 'string';
  return (
    typeof seenMs === 'number' &&
    Array.isArray(target?.targets) &&
    target.targets.every(isText) &&
    typeof target.labels === 'object' &&
    target.labels !== null &&
    Object.values(target.labels).every(isText) &&
    nodeOf(target) !== ''
  );
}
