/**
 * A simulated disk that can lose unsynced data. Each file has the content that a process sees, the durable content, and
 * the pending writes in between. Directory entries are tracked separately.
 *
 * On a power failure, each pending write is kept, dropped or torn per 512-byte sector, and each pending change to a
 * directory entry is kept or dropped. Only completed syncs are guaranteed. See testing.md 2.
 */
import { present } from '../../../src/base/assert.ts';
import type { DiskFile, DiskPort } from '../../../src/model/ports/disk-port.ts';
import { DiskFailedError } from '../../../src/io/storage/disk-errors.ts';

const SECTOR_BYTES = 512;

/** Makes every nondeterministic choice in a crash by returning a number in [0, options). */
export interface Chooser {
  pick(options: number): number;
}

/** Loses all pending changes, and keeps only what was synced. */
export const LOSE_ALL: Chooser = { pick: () => 0 };
/** Keeps all pending changes, as if they had just reached the disk. */
export const KEEP_ALL: Chooser = { pick: (options) => (options === 1 ? 0 : 1) };

/** Signals a power failure. It is thrown by the first operation that does not take place. */
export class PowerCut extends Error {}

type Change = { readonly kind: 'write'; readonly at: number; readonly bytes: Uint8Array } | { readonly kind: 'empty' };

class Content {
  readonly isFolder: boolean;
  visible: Uint8Array = new Uint8Array(0);
  durable: Uint8Array = new Uint8Array(0);
  pending: Change[] = [];
  #hasLost = false;

  constructor(isFolder = false) {
    this.isFolder = isFolder;
  }

  write(bytes: Uint8Array, at: number): void {
    const copy = bytes.slice();
    this.visible = patched(this.visible, copy, at);
    this.pending.push({ kind: 'write', at, bytes: copy });
  }

  empty(): void {
    this.visible = new Uint8Array(0);
    this.pending.push({ kind: 'empty' });
  }

  sync(): void {
    this.durable = this.#hasLost ? this.settled(KEEP_ALL) : this.visible.slice();
    this.pending = [];
  }

  /**
   * Models a failed sync on ext4 and XFS. The pages are marked clean and the next sync reports success, but the data
   * never reaches the disk, even though reads still return it.
   */
  failSync(): void {
    this.pending = [];
    this.#hasLost = true;
  }

  copy(): Content {
    const { visible, durable, pending } = this;
    const copy = Object.assign(new Content(this.isFolder), { visible, durable, pending: [...pending] });
    copy.#hasLost = this.#hasLost;
    return copy;
  }

  settled(chooser: Chooser): Uint8Array {
    let bytes = this.durable;
    for (const change of this.pending) {
      if (change.kind === 'empty') bytes = chooser.pick(2) === 1 ? new Uint8Array(0) : bytes;
      else bytes = settledWrite(bytes, change.bytes, change.at, chooser);
    }
    return bytes.slice();
  }
}

/**
 * A pending change to a directory entry. `contentOf` maps a content object to its counterpart in a copy of the disk.
 */
type NameChange = {
  readonly directory: string;
  readonly apply: (names: Map<string, Content>, contentOf: (content: Content) => Content) => void;
};
const ITSELF = (content: Content): Content => content;
export type FaultyOperation = 'write' | 'shortWrite' | 'sync' | 'read' | 'create' | 'syncDirectory';

export class SimulatedDisk implements DiskPort {
  readonly #names: Map<string, Content> = new Map();
  readonly #durableNames: Map<string, Content> = new Map();
  #nameChanges: NameChange[] = [];
  #operations = 0;
  #cutAfter: number = Number.POSITIVE_INFINITY;
  #faults: { operation: FaultyOperation; errno: string; path: string; skip: number }[] = [];
  /** The total capacity for all files. A write that exceeds it is cut short. */
  capacityBytes: number = Number.POSITIVE_INFINITY;
  /** The number of open files, which must be 0 after the log is closed. */
  openFiles = 0;

  /** The number of mutating operations so far. */
  get operations(): number {
    return this.#operations;
  }

  /** Schedules a power failure after `count` more operations. */
  cutPowerAfter(count: number): void {
    this.#cutAfter = this.#operations + count;
  }

  /** Makes an operation on a path that contains `path` fail once, after `skip` such operations have succeeded. */
  failOnce(operation: FaultyOperation, errno: string, path = '', skip = 0): void {
    this.#faults.push({ operation, errno, path, skip });
  }

  /** Cancels all scheduled failures. */
  clearFaults(): void {
    this.#faults = [];
  }

  /** Silently corrupts the byte at `at` by flipping the bits in `mask`. Without a mask, the whole sector is zeroed. */
  rot(path: string, at: number, mask: number | undefined): void {
    const content = this.#content(path);
    for (const image of ['visible', 'durable'] as const) {
      const bytes = content[image].slice();
      const from = at - (at % SECTOR_BYTES);
      if (mask === undefined) bytes.fill(0, from, from + SECTOR_BYTES);
      else if (at < bytes.length) bytes[at] = (bytes[at] as number) ^ mask;
      content[image] = bytes;
    }
  }

  /** Returns the disk as it is after a reboot. `chooser` decides what happens to everything that was not synced. */
  afterCrash(chooser: Chooser): SimulatedDisk {
    const names = new Map(this.#durableNames);
    for (const change of this.#nameChanges) if (chooser.pick(2) === 1) change.apply(names, ITSELF);
    dropUnreachable(names);
    return this.#next([...names].map(([path, content]) => [path, content.isFolder || content.settled(chooser)]));
  }

  /**
   * Returns the disk as a new process sees it when only the old process has died, which includes the unsynced page
   * cache.
   */
  afterKill(): SimulatedDisk {
    const next = new SimulatedDisk();
    const copies = new Map<Content, Content>();
    const copyOf = (content: Content): Content => {
      const copy = copies.get(content) ?? content.copy();
      copies.set(content, copy);
      return copy;
    };
    for (const [path, content] of this.#names) next.#names.set(path, copyOf(content));
    for (const [path, content] of this.#durableNames) next.#durableNames.set(path, copyOf(content));
    next.#nameChanges = this.#nameChanges.map(({ directory, apply }) => ({
      directory,
      apply: (names, contentOf) => apply(names, (content) => contentOf(copyOf(content))),
    }));
    return next;
  }

  /** Returns the visible content of every file. */
  files(): Map<string, Uint8Array> {
    const files = [...this.#names].filter(([, { isFolder }]) => !isFolder);
    return new Map(files.map(([path, { visible }]) => [path, visible]));
  }

  /** Returns a disk with the same directories that durably contains only the given files. */
  withFiles(files: ReadonlyMap<string, Uint8Array>): SimulatedDisk {
    const folders = [...this.#names].filter(([, { isFolder }]) => isFolder).map(([path]) => [path, true] as const);
    return this.#next([...folders, ...[...files].map(([path, bytes]) => [path, bytes.slice()] as const)]);
  }

  list(directory: string): readonly string[] {
    const prefix = `${directory}/`;
    return [...this.#names.keys()]
      .filter((path) => path.startsWith(prefix) && !path.slice(prefix.length).includes('/'))
      .map((path) => path.slice(prefix.length))
      .sort();
  }

  exists(path: string): boolean {
    return this.#names.has(path);
  }

  makeDirectory(path: string): void {
    if (this.#names.has(path)) return;
    this.#operate('makeDirectory', path);
    const content = new Content(true);
    this.#rename(folderOf(path), (names, contentOf) => names.set(path, contentOf(content)));
  }

  openToRead(path: string): DiskFile {
    return this.#open(path, this.#content(path));
  }

  create(path: string): DiskFile {
    this.#operate('create', path);
    const old = this.#names.get(path);
    if (old !== undefined) {
      old.empty();
      return this.#open(path, old);
    }
    const content = new Content();
    this.#rename(folderOf(path), (names, contentOf) => names.set(path, contentOf(content)));
    return this.#open(path, content);
  }

  rename(from: string, to: string): void {
    this.#operate('rename', from);
    const content = this.#content(from);
    if (content.isFolder && this.#names.has(to)) throw new DiskFailedError('rename', from, 'ENOTEMPTY');
    this.#rename(folderOf(to), (names, contentOf) => {
      const inside = [...names].filter(([path]) => path.startsWith(`${from}/`));
      names.delete(from);
      names.set(to, contentOf(content));
      for (const [path, inner] of inside) {
        names.delete(path);
        names.set(`${to}${path.slice(from.length)}`, inner);
      }
    });
  }

  remove(path: string): void {
    this.#operate('remove', path);
    this.#content(path);
    this.#rename(folderOf(path), (names) => names.delete(path));
  }

  removeDirectory(path: string): void {
    this.#operate('removeDirectory', path);
    if (this.list(path).length > 0) throw new DiskFailedError('removeDirectory', path, 'ENOTEMPTY');
    this.#rename(folderOf(path), (names) => names.delete(path));
  }

  freeBytes(): number | undefined {
    if (this.capacityBytes === Number.POSITIVE_INFINITY) return undefined;
    return Math.max(0, this.capacityBytes - this.usedBytes);
  }

  isSameDevice(): boolean {
    return true;
  }

  get usedBytes(): number {
    return [...this.#names.values()].reduce((sum, { visible }) => sum + visible.length, 0);
  }

  syncDirectory(path: string): void {
    this.#operate('syncDirectory', path);
    for (const change of this.#nameChanges) if (change.directory === path) change.apply(this.#durableNames, ITSELF);
    this.#nameChanges = this.#nameChanges.filter(({ directory }) => directory !== path);
  }

  #open(path: string, content: Content): DiskFile {
    let isOpen = true;
    this.openFiles += 1;
    const using = (operation: string): void => {
      if (!isOpen) throw new Error(`${operation} of ${path} after it was closed`);
    };
    const file: DiskFile = {
      path,
      size: () => content.visible.length,
      read: (into, at) => {
        using('read');
        this.#maybeFail('read', path);
        const part = content.visible.subarray(at, at + into.length);
        into.set(part);
        return part.length;
      },
      write: (bytes, at) => {
        using('write');
        this.#operate('write', file.path);
        const isShort = this.#takeFault('shortWrite', file.path) !== undefined;
        const grows = Math.max(0, at + bytes.length - content.visible.length);
        const lacks = Math.max(0, grows - (this.freeBytes() ?? grows));
        const count = isShort ? Math.floor(bytes.length / 2) : bytes.length - lacks;
        if (count <= 0 && bytes.length > 0) throw new DiskFailedError('write', file.path, 'ENOSPC');
        content.write(bytes.subarray(0, count), at);
        return count;
      },
      sync: () => {
        using('sync');
        this.#operate('sync', file.path, () => content.failSync());
        content.sync();
      },
      close: () => {
        using('close');
        isOpen = false;
        this.openFiles -= 1;
      },
    };
    return file;
  }

  #content(path: string): Content {
    const content = this.#names.get(path);
    if (content === undefined) throw new DiskFailedError('opening', path, 'ENOENT');
    return content;
  }

  #rename(directory: string, apply: NameChange['apply']): void {
    apply(this.#names, ITSELF);
    this.#nameChanges.push({ directory, apply });
  }

  #operate(operation: string, path: string, onFault?: () => void): void {
    if (this.#operations >= this.#cutAfter) throw new PowerCut(`the power failed before the ${operation} of ${path}`);
    this.#operations += 1;
    this.#maybeFail(operation, path, onFault);
  }

  #maybeFail(operation: string, path: string, onFault?: () => void): void {
    const fault = this.#takeFault(operation, path);
    if (fault === undefined) return;
    onFault?.();
    throw new DiskFailedError(operation, path, fault.errno);
  }

  #takeFault(operation: string, path: string): { readonly errno: string } | undefined {
    const fault = this.#faults.find((candidate) => candidate.operation === operation && path.includes(candidate.path));
    if (fault === undefined) return undefined;
    if (fault.skip > 0) {
      fault.skip -= 1;
      return undefined;
    }
    this.#faults = this.#faults.filter((candidate) => candidate !== fault);
    return fault;
  }

  /** Creates a disk from `files`, in which the value `true` denotes a directory. */
  #next(files: readonly (readonly [string, Uint8Array | true])[]): SimulatedDisk {
    const disk = new SimulatedDisk();
    for (const [path, bytes] of files) {
      const content =
        bytes === true ? new Content(true) : Object.assign(new Content(), { visible: bytes, durable: bytes });
      disk.#names.set(path, content);
      disk.#durableNames.set(path, content);
    }
    return disk;
  }
}

/**
 * Calls `run` with every sequence of choices, up to `limit` sequences, and with random choices beyond that. `random`
 * must return numbers in [0, 1). Returns the number of runs.
 */
export function explore(limit: number, random: () => number, run: (chooser: Chooser) => void): number {
  let prefix: number[] = [];
  for (let runs = 1; ; runs++) {
    const answers: number[] = [];
    const widths: number[] = [];
    const inOrder = runs <= limit / 2;
    run({
      pick: (options) => {
        const next = inOrder ? (prefix[answers.length] ?? 0) : Math.floor(random() * options);
        answers.push(next);
        widths.push(options);
        return next;
      },
    });
    if (runs >= limit || answers.length === 0) return runs;
    if (!inOrder) continue;
    let last = answers.length - 1;
    while (last >= 0 && (answers[last] as number) + 1 >= (widths[last] as number)) last -= 1;
    if (last < 0) return runs;
    prefix = [...answers.slice(0, last), (answers[last] as number) + 1];
  }
}

function settledWrite(before: Uint8Array, bytes: Uint8Array, at: number, chooser: Chooser): Uint8Array {
  const fate = chooser.pick(3);
  if (fate === 0) return before;
  if (fate === 1) return patched(before, bytes, at);
  let after = before;
  for (let from = 0; from < bytes.length;) {
    const to = Math.min(bytes.length, from + SECTOR_BYTES - ((at + from) % SECTOR_BYTES));
    if (chooser.pick(2) === 1) after = patched(after, bytes.subarray(from, to), at + from);
    from = to;
  }
  return after;
}

function patched(before: Uint8Array, bytes: Uint8Array, at: number): Uint8Array {
  const after = new Uint8Array(Math.max(before.length, at + bytes.length));
  after.set(before);
  after.set(bytes, at);
  return after;
}

/** Removes the contents of directories whose own directory entry was lost. */
function dropUnreachable(names: Map<string, Content>): void {
  for (;;) {
    const lost = [...names.keys()].filter((path) => folderOf(path) !== '' && !names.has(folderOf(path)));
    if (lost.length === 0) return;
    for (const path of lost) names.delete(path);
  }
}

function folderOf(path: string): string {
  return path.slice(0, present(path.lastIndexOf('/'), 'a path has a folder'));
}
