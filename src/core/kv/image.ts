/**
 * Serializes the complete key-value state for snapshots and backups. A state without history or leases is written in
 * the original format, so that all versions compute the same digest.
 */
import { ByteReader, ByteWriter, EMPTY_BYTES } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import type { IncomingBytes } from '../../base/incoming-bytes.ts';
import type { Steps } from '../../base/steps.ts';
import { type KeyValue, type KvReply, type Lease, NO_LEASE, type Revision } from '../../model/kv/kv.ts';
import { readLimits, writeLimits } from '../../wire/kv/batch.ts';
import { readLease, writeLease } from '../../wire/kv/lease.ts';
import { readKeyValue, readReply, writeKeyValue, writeReply } from '../../wire/kv/reply.ts';
import { Keyspace } from './keyspace.ts';
import { type Mark, Retention } from './retention.ts';
import { REPLIES_MAX, type Session, type Sessions, SESSIONS_MAX } from './sessions.ts';

const PLAIN = 1;
/**
 * The format that includes leases and history. It stores the keys as they were before the retained history, followed by
 * that history.
 */
const EXTENDED = 2;

/** The tags that precede each key, event and lease in an extended image. */
const END = 0;
const KEY = 1;
const LEASED_KEY = 2;
const DELETION = 3;
const LEASE = 4;
const KIBIBYTE_BITS = 10;
/** The maximum number of history marks in an image. It is far more than the age and size limits can ever produce. */
const MARKS_MAX = 1_000;

export interface KvImage {
  readonly keys: Keyspace;
  readonly timeMs: number;
  readonly sessions: readonly Session[];
  readonly trace: number;
  readonly retention: Retention;
}

export interface ImageOptions {
  readonly timeMs: number;
  /** The retention state, which is set only for an extended image. */
  readonly retention: Retention | undefined;
}

/** The state of a store at one point in time, which can be serialized any number of times until it is released. */
export interface CapturedKv {
  /**
   * Serializes the state incrementally. `stepMax` is the amount of work per step. Each key, event or lease counts as
   * one unit, plus one for each KiB of its key and value.
   */
  write(out: ByteWriter, stepMax: number): Steps<void>;
  /** Returns the size that `write` produces. */
  measure(stepMax: number): Steps<number>;
  /** Returns the size of the versions that have been overwritten or deleted since the state was captured. */
  supersededSince(): number;
  /** Returns the size of the versions that have been written since then. */
  writtenSince(): number;
  release(): void;
}

/** The amount of work remaining in the current step. */
interface Budget {
  left: number;
}

/**
 * Captures the state without copying the keys. The store may change afterward, and retains the data that the image
 * needs until it is released. `prefix` is written before the image.
 */
export function captureKv(
  prefix: Uint8Array,
  keys: Keyspace,
  sessions: Sessions,
  { timeMs, retention }: ImageOptions,
): CapturedKv {
  const { revision, compacted, eventsFrom, supersededBytes, written } = keys;
  // Copy the sessions and leases now, because they have no history.
  const sessionBytes = encodeSessions(sessions);
  const leases = keys.leases.all();
  const from = retention === undefined ? revision + 1 : Math.max(compacted, eventsFrom);
  const head = new ByteWriter().raw(prefix).u8(retention === undefined ? PLAIN : EXTENDED);
  head.varint(revision).varint(timeMs).u32(keys.sum).varint(keys.size);
  if (retention !== undefined) writeExtension(head, keys, from, retention);

  function* write(out: ByteWriter, stepMax: number): Steps<void> {
    out.raw(head.finish());
    if (retention !== undefined) yield* writeLeases(out, leases, stepMax);
    const writeOne = retention === undefined ? writeKeyValue : writeKey;
    yield* inSteps(EMPTY_BYTES, stepMax, (next, budget) =>
      keys.visitKeys(next, from - 1, budget, (kv) => {
        budget.left -= kibibytesOf(kv);
        writeOne(out, kv);
      }),
    );
    if (retention !== undefined) {
      out.u8(END);
      yield* inSteps(0, stepMax, (skipped, budget) =>
        keys.visitHistory({ from, last: revision, skipped }, budget, (kv, isDeletion) => {
          budget.left -= kibibytesOf(kv);
          if (isDeletion) out.u8(DELETION).blob(kv.key).varint(kv.modRevision);
          else writeKey(out, kv);
        }),
      );
      out.u8(END);
    }
    out.raw(sessionBytes);
  }

  function* measure(stepMax: number): Steps<number> {
    const out = new ByteCounter();
    for (const _step of write(out, stepMax)) {
      out.settle();
      yield;
    }
    return out.settle();
  }

  const supersededSince = (): number => keys.supersededBytes - supersededBytes;
  return { write, measure, supersededSince, writtenSince: () => keys.written - written, release: keys.keepFrom(from) };
}

/** A writer that only counts, and does not copy keys and values. */
class ByteCounter extends ByteWriter {
  #count = 0;

  override raw(bytes: Uint8Array): this {
    this.#count += bytes.length;
    return this;
  }

  /** Discards the buffered bytes, and returns the total count. */
  settle(): number {
    this.#count += this.size;
    this.discard(this.size);
    return this.#count;
  }
}

function kibibytesOf({ key, value }: KeyValue): number {
  return (key.length + value.length) >> KIBIBYTE_BITS;
}

/**
 * Calls `write` once per step. Each call writes one part and returns the start of the next part, or undefined at the
 * end.
 */
function* inSteps<T>(first: T, stepMax: number, write: (next: T, budget: Budget) => T | undefined): Steps<void> {
  for (let next = write(first, { left: stepMax }); next !== undefined; next = write(next, { left: stepMax })) yield;
}

function* writeLeases(out: ByteWriter, leases: readonly Lease[], stepMax: number): Steps<void> {
  for (const [at, { id, ttlSeconds, remainingMs }] of leases.entries()) {
    writeLease(out.u8(LEASE), id);
    out.varint(ttlSeconds).varint(remainingMs);
    if ((at + 1) % stepMax === 0) yield;
  }
  out.u8(END);
}

function encodeSessions(sessions: Sessions): Uint8Array {
  const out = new ByteWriter().u32(sessions.trace).varint(sessions.size);
  for (const { id, ackedBelow, lastActiveMs, replies } of sessions.all()) {
    out.varint(id).varint(ackedBelow).varint(lastActiveMs).varint(replies.size);
    for (const [seq, reply] of replies) {
      out.varint(seq);
      writeReply(out, reply);
    }
  }
  return out.finish();
}

export interface ReadOptions {
  /** The offset in the input at which the image ends. */
  readonly end: number;
  readonly stepMax: number;
  /** If false, the keys and their history are parsed but not stored, so their checksum is not verified. */
  readonly keepsKeys: boolean;
}

/** Decodes an image in steps. The result shares no memory with the input. Throws {@link DecodeError}. */
export function* readKvImage(input: IncomingBytes, options: ReadOptions): Steps<KvImage> {
  const { version, revision, timeMs, sum, count } = yield* input.read(readHead);
  const { keys, retention } = yield* version === PLAIN
    ? readKeys(input, revision, count, options)
    : readHistory(input, revision, options);
  if (options.keepsKeys && (keys.sum !== sum || keys.size !== count))
    throw new DecodeError('the keys in the image do not match its checksum');
  const left = options.end - input.at;
  // Copy the bytes, because a cached reply would otherwise keep the whole image in memory.
  const rest = new Uint8Array(yield* input.read((reader) => reader.raw(left)));
  return { keys, timeMs, retention, ...readSessions(new ByteReader(rest)) };
}

function readHead(reader: ByteReader): Record<'version' | 'revision' | 'timeMs' | 'sum' | 'count', number> {
  const version = reader.u8();
  if (version !== PLAIN && version !== EXTENDED) throw new DecodeError(`unknown key-value image version ${version}`);
  return { version, revision: reader.varint(), timeMs: reader.varint(), sum: reader.u32(), count: reader.varint() };
}

function readSessions(reader: ByteReader): Pick<KvImage, 'sessions' | 'trace'> {
  const trace = reader.u32();
  const count = reader.varint();
  if (count > SESSIONS_MAX) throw new DecodeError(`too many sessions in an image: ${count}`);
  const sessions: Session[] = [];
  for (let i = 0; i < count; i++) sessions.push(readSession(reader));
  reader.end();
  return { sessions, trace };
}

/** Tracks how much has been read in the current step. */
class StepCounter {
  readonly #stepMax: number;
  #left: number;

  constructor(stepMax: number) {
    this.#stepMax = stepMax;
    this.#left = stepMax;
  }

  isStepOver(valueBytes: number): boolean {
    this.#left -= 1 + (valueBytes >> KIBIBYTE_BITS);
    if (this.#left > 0) return false;
    this.#left = this.#stepMax;
    return true;
  }
}

type History = Pick<KvImage, 'keys' | 'retention'>;

function* readKeys(input: IncomingBytes, revision: Revision, count: number, options: ReadOptions): Steps<History> {
  const keys = new Keyspace(revision, revision, revision + 1);
  const stepCounter = new StepCounter(options.stepMax);
  for (let i = 0; i < count; i++) {
    const kv = input.tryRead(readKeyValue) ?? (yield* input.read(readKeyValue));
    if (options.keepsKeys) keys.load(kv);
    if (stepCounter.isStepOver(kv.value.length)) yield;
  }
  return { keys, retention: new Retention() };
}

function writeExtension(out: ByteWriter, keys: Keyspace, from: Revision, { limits, marks }: Retention): void {
  out.varint(keys.compacted).varint(from).varint(keys.written);
  writeLimits(out, limits);
  out.varint(marks.length);
  for (const mark of marks) out.varint(mark.revision).varint(mark.timeMs).varint(mark.written);
}

function readExtension(
  reader: ByteReader,
): Record<'compacted' | 'from' | 'written', number> & { retention: Retention } {
  const compacted = reader.varint();
  const from = reader.varint();
  const written = reader.varint();
  const limits = readLimits(reader);
  const markCount = reader.varint();
  if (markCount > MARKS_MAX) throw new DecodeError(`too many history marks in an image: ${markCount}`);
  const marks: Mark[] = [];
  for (let i = 0; i < markCount; i++)
    marks.push({ revision: reader.varint(), timeMs: reader.varint(), written: reader.varint() });
  return { compacted, from, written, retention: new Retention(limits, marks) };
}

function* readHistory(input: IncomingBytes, revision: Revision, { stepMax, keepsKeys }: ReadOptions): Steps<History> {
  const { compacted, from, written, retention } = yield* input.read(readExtension);
  const keys = new Keyspace(revision, compacted, from);
  yield* readList(input, stepMax, readLeaseRecord, (lease) => keys.leases.grant(lease));
  yield* readList(input, stepMax, readKey, (kv) => keepsKeys && keys.load(kv));
  let last = from;
  yield* readList(input, stepMax, readEvent, (event) => {
    if (event.modRevision < last || event.modRevision > revision)
      throw new DecodeError('the history in the image is out of order');
    last = event.modRevision;
    if (keepsKeys) keys.replay(event);
  });
  keys.written = written;
  return { keys, retention };
}

/** Reads tagged records until the {@link END} tag. */
function* readList<T extends object>(
  input: IncomingBytes,
  stepMax: number,
  readRecord: (reader: ByteReader, kind: number) => T,
  use: (record: T) => void,
): Steps<void> {
  const stepCounter = new StepCounter(stepMax);
  const readNext = (reader: ByteReader): T | null => {
    const kind = reader.u8();
    return kind === END ? null : readRecord(reader, kind);
  };
  for (;;) {
    const { at } = input;
    const record = input.tryRead(readNext);
    if (record === null) return;
    if (record !== undefined) use(record);
    if (record === undefined || stepCounter.isStepOver(input.at - at)) yield;
  }
}

function readLeaseRecord(reader: ByteReader, kind: number): Lease {
  if (kind !== LEASE) throw new DecodeError(`unknown lease record type ${kind}`);
  return { id: readLease(reader), ttlSeconds: reader.varint(), remainingMs: reader.varint() };
}

function readEvent(reader: ByteReader, kind: number): Parameters<Keyspace['replay']>[0] {
  if (kind === DELETION) return { kind: 'delete', key: reader.blob(), modRevision: reader.varint() };
  const { key, value, createRevision, modRevision, version, lease = NO_LEASE } = readKey(reader, kind);
  return { kind: 'put', key, value, createRevision, modRevision, version, lease };
}

function writeKey(out: ByteWriter, kv: KeyValue): void {
  writeKeyValue(out.u8(kv.lease === undefined ? KEY : LEASED_KEY), kv);
  if (kv.lease !== undefined) writeLease(out, kv.lease);
}

function readKey(reader: ByteReader, kind: number): KeyValue {
  if (kind !== KEY && kind !== LEASED_KEY) throw new DecodeError(`unknown key record type ${kind}`);
  const kv = readKeyValue(reader);
  return kind === KEY ? kv : { ...kv, lease: readLease(reader) };
}

function readSession(reader: ByteReader): Session {
  const id = reader.varint();
  const ackedBelow = reader.varint();
  const lastActiveMs = reader.varint();
  const count = reader.varint();
  if (count > REPLIES_MAX) throw new DecodeError(`too many replies for one session in an image: ${count}`);
  const replies = new Map<number, KvReply>();
  for (let i = 0; i < count; i++) replies.set(reader.varint(), readReply(reader));
  return { id, ackedBelow, lastActiveMs, replies };
}
