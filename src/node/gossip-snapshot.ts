/**
 * Maintains Serf's snapshot file, which records the known members and the latest Lamport times. After a crash, it lets
 * the node rejoin automatically without mistaking old events for new ones. Changes are appended, and the file is
 * compacted when it grows too large. See serf-wire.md 19.1.
 */
import { type FileHandle, open, readFile, unlink } from 'node:fs/promises';
import { dirname } from 'node:path';
import { ConfigError } from '../config/config-error.ts';
import type { NodeConfig } from '../config/node-config.ts';
import { makeDirectoryDurablySync, syncDirectory } from '../io/storage/durable-files.ts';
import type { Endpoint } from '../model/endpoint.ts';
import type { NodeEvent } from '../model/node/node-event.ts';
import {
  type LamportTimes,
  readSnapshot,
  type SerfSnapshot,
  type SnapshotRecord,
  snapshotLine,
  formatSnapshot,
} from '../wire/serf/snapshot-file.ts';
import type { Logger } from '../model/ports/logger.ts';
import type { NodeHandle } from '../api/node-handle.ts';
import { renameAsync } from '../io/platform/files.ts';
import { errorMessage } from '../model/text/error-text.ts';

const FLUSH_MS = 500;
/** The minimum file size for compaction. */
const COMPACT_BYTES_MIN = 128 * 1024;
/** The compaction threshold per member. As in Serf, it is twice the size of a member's line. */
const COMPACT_BYTES_PER_MEMBER = 2 * 128;

export interface GossipSnapshotOptions {
  readonly path: string;
  /** Whether to keep the members even after a graceful leave. */
  readonly rejoinsAfterLeave: boolean;
  /** Called when the file cannot be written. The node keeps running. */
  readonly onWarning: (text: string) => void;
}

export class GossipSnapshot {
  readonly #options: GossipSnapshotOptions;
  /** The contents of the file at startup. */
  readonly before: SerfSnapshot;
  readonly #members: Map<string, Endpoint>;
  #times: LamportTimes;
  #file: FileHandle | undefined;
  #bytes: number;
  #buffered = '';
  #writing: Promise<void> = Promise.resolve();
  #timer: NodeJS.Timeout | undefined;
  #unsubscribe: () => void = () => undefined;
  #hasLeft = false;
  #hasWarned = false;

  private constructor(options: GossipSnapshotOptions, before: SerfSnapshot, file: FileHandle, bytes: number) {
    this.#options = options;
    this.before = before;
    this.#members = new Map(before.members);
    this.#times = before.times;
    this.#file = file;
    this.#bytes = bytes;
  }

  /**
   * Opens the configured snapshot file, or returns undefined without `--snapshot`. Rejects with {@link ConfigError} if
   * the file cannot be used.
   */
  static async fromConfig(
    { snapshot: path, rejoinAfterLeave: rejoinsAfterLeave }: NodeConfig,
    logger: Logger,
  ): Promise<GossipSnapshot | undefined> {
    if (path === undefined) return undefined;
    const onWarning = (text: string): void => logger.log('warn', 'snapshot', { text });
    return await GossipSnapshot.open({ path, rejoinsAfterLeave, onWarning }).catch((error: Error) => {
      throw new ConfigError([`snapshot: ${path} cannot be used: ${errorMessage(error)}`]);
    });
  }

  /** Opens the snapshot file. Rejects with the system error if the file can be neither read nor created. */
  static async open(options: GossipSnapshotOptions): Promise<GossipSnapshot> {
    const text = await readFile(options.path, 'utf8').catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return '';
      throw error;
    });
    const before = readSnapshot(text, options);
    if (before.skipped > 0) options.onWarning(`${options.path}: skipped ${before.skipped} unrecognized lines`);
    makeDirectoryDurablySync(dirname(options.path), 0o777);
    const file = await open(options.path, 'a');
    if (text === '') await syncDirectory(dirname(options.path));
    const snapshot = new GossipSnapshot(options, before, file, Buffer.byteLength(text));
    // An incomplete last line must not merge with the next one.
    if (text !== '' && !text.endsWith('\n')) snapshot.#buffered = '\n';
    return snapshot;
  }

  /** Returns the addresses of the other members that were known in the previous run. */
  otherMemberAddresses(self: string): Endpoint[] {
    return [...this.before.members].flatMap(([name, address]) => (name === self ? [] : [address]));
  }

  /** Starts recording the node's events. */
  follow(handle: NodeHandle): void {
    const self = handle.view().id;
    this.#unsubscribe = handle.subscribe((event) => this.#note(event, self));
    this.#timer = setInterval(() => {
      this.#noteTime('clock', handle.stats().serf.memberClock - 1);
      this.#flush();
    }, FLUSH_MS).unref();
  }

  /** Flushes the buffer and closes the file. */
  async close(): Promise<void> {
    this.#unsubscribe();
    clearInterval(this.#timer);
    this.#flush();
    await this.#writing;
    await this.#file?.close();
    this.#file = undefined;
  }

  #note(event: NodeEvent, self: string): void {
    switch (event.kind) {
      case 'memberJoined':
      case 'memberUpdated': {
        const { name, address } = event.member;
        const known = this.#members.get(name);
        if (this.#hasLeft || (known?.host === address.host && known.port === address.port)) return;
        this.#members.set(name, address);
        this.#record({ kind: 'alive', name, address });
        return;
      }
      // Failed members are kept, because a node that was cut off from all others must be able to find them after a
      // restart.
      case 'memberLeft':
      case 'memberReaped':
        if (event.kind === 'memberLeft' && event.member.name === self) this.#leave();
        else if (!this.#hasLeft) {
          this.#members.delete(event.member.name);
          this.#record({ kind: 'not-alive', name: event.member.name });
        }
        return;
      case 'userEvent':
        this.#noteTime('event-clock', event.lamportTime);
        return;
      case 'queryAsked':
        this.#noteTime('query-clock', event.lamportTime);
        return;
      default:
    }
  }

  #leave(): void {
    if (this.#hasLeft) return;
    this.#hasLeft = true;
    if (!this.#options.rejoinsAfterLeave) this.#members.clear();
    this.#record({ kind: 'leave' });
    this.#flush(true);
  }

  #noteTime(kind: 'clock' | 'event-clock' | 'query-clock', time: number): void {
    const field = kind === 'clock' ? 'member' : kind === 'event-clock' ? 'event' : 'query';
    if (time <= this.#times[field]) return;
    this.#times = { ...this.#times, [field]: time };
    this.#record({ kind, time });
  }

  #record(record: SnapshotRecord): void {
    this.#buffered += snapshotLine(record);
  }

  #flush(isUrgent = false): void {
    if (this.#buffered === '') return;
    const text = this.#buffered;
    this.#buffered = '';
    this.#writing = this.#writing.then(() => this.#write(text, isUrgent)).catch((error: Error) => this.#warn(error));
  }

  async #write(text: string, isUrgent: boolean): Promise<void> {
    await this.#file?.appendFile(text);
    this.#bytes += Buffer.byteLength(text);
    if (isUrgent) await this.#file?.sync();
    const limit = Math.max(COMPACT_BYTES_MIN, COMPACT_BYTES_PER_MEMBER * this.#members.size);
    if (this.#bytes > limit && !this.#hasLeft) await this.#compact();
  }

  /** Rewrites the file atomically, so that a crash leaves either the old file or the new one. */
  async #compact(): Promise<void> {
    const { path } = this.#options;
    const temporaryPath = `${path}.compact`;
    const text = formatSnapshot(this.#members, this.#times);
    const fresh = await open(temporaryPath, 'w');
    try {
      await fresh.appendFile(text);
      await fresh.sync();
      // Windows cannot replace an open file.
      await this.#file?.close();
      this.#file = undefined;
      await renameAsync(temporaryPath, path);
    } catch (error) {
      await fresh.close();
      await unlink(temporaryPath).catch(() => undefined);
      this.#file ??= await open(path, 'a');
      throw error;
    }
    this.#file = fresh;
    this.#bytes = Buffer.byteLength(text);
    await syncDirectory(dirname(path));
  }

  /** Warns only once, because on a full disk every flush fails. */
  #warn(error: Error): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    this.#options.onWarning(`${this.#options.path} could not be written: ${errorMessage(error)}`);
  }
}
