/**
 * Serializes the complete key-value state for snapshots and backups. A state without history or leases is written in
 * the original format, which older versions can read.
 */
import { ByteReader, ByteWriter, EMPTY_BYTES } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import type { Steps } from '../../base/steps.ts';
import type { KeyValue, KvReply, Revision } from '../../model/kv.ts';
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
  /** The amount of work per step. Each key or event counts as one unit, plus one for each KiB of its value. */
  readonly stepMax: number;
}

/** The amount of work remaining in the current step. */
interface Budget {
  left: number;
}

/**
 * Serializes the state incrementally. The image reflects the state at the time of the first step. The store may change
 * between steps, and retains the data that the image needs until the last step.
 */
export function* writeKvImage(
  out: ByteWriter,
  keys: Keyspace,
  sessions: Sessions,
  { timeMs, retention, stepMax }: ImageOptions,
): Steps<void> {
  const { revision, compacted, eventsFrom } = keys;
  // Serialize the sessions now, because they change with every request and have no history.
  const sessionBytes = encodeSessions(sessions);
  const from = retention === undefined ? revision + 1 : Math.max(compacted, eventsFrom);
  const release = keys.keepFrom(from);
  try {
    out.u8(retention === undefined ? PLAIN : EXTENDED);
    out.varint(revision).varint(timeMs).u32(keys.sum).varint(keys.size);
    if (retention !== undefined) writeExtension(out, keys, from, retention);
    const write = retention === undefined ? writeKeyValue : writeKey;
    yield* inSteps(EMPTY_BYTES, stepMax, (next, budget) =>
      keys.visitKeys(next, from - 1, budget, (kv) => {
        budget.left -= kv.value.length >> KIBIBYTE_BITS;
        write(out, kv);
      }),
    );
    if (retention !== undefined) {
      out.u8(END);
      yield* inSteps(from, stepMax, (next, budget) => writeEvents(out, keys, next, revision, budget));
      out.u8(END);
    }
    out.raw(sessionBytes);
  } finally {
    release();
  }
}

/**
 * Calls `write` once per step. Each call writes one part and returns the start of the next part, or undefined at the
 * end.
 */
function* inSteps<T>(first: T, stepMax: number, write: (next: T, budget: Budget) => T | undefined): Steps<void> {
  for (let next = write(first, { left: stepMax }); next !== undefined; next = write(next, { left: stepMax })) yield;
}

function writeEvents(
  out: ByteWriter,
  keys: Keyspace,
  from: Revision,
  last: Revision,
  budget: Budget,
): Revision | undefined {
  const next = keys.visitEvents(from, budget, ({ revision, kind, view: kv }) => {
    if (revision > last) return;
    budget.left -= kv.value.length >> KIBIBYTE_BITS;
    if (kind === 'put') writeKey(out, kv);
    else out.u8(DELETION).blob(kv.key).varint(kv.modRevision);
  });
  return next <= last ? next : undefined;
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

/**
 * Decodes an image in steps, like {@link writeKvImage}. The result shares no memory with `bytes`. Throws
 * {@link DecodeError}.
 */
export function* readKvImage(bytes: Uint8Array, stepMax: number): Steps<KvImage> {
  const reader = new ByteReader(bytes);
  const version = reader.u8();
  if (version !== PLAIN && version !== EXTENDED) throw new DecodeError(`unknown key-value image version ${version}`);
  const revision = reader.varint();
  const timeMs = reader.varint();
  const sum = reader.u32();
  const count = reader.varint();
  const { keys, retention } = yield* version === PLAIN
    ? readKeys(reader, { revision, count, stepMax })
    : readHistory(reader, revision, stepMax);
  if (keys.sum !== sum || keys.size !== count) throw new DecodeError('the keys in the image do not match its checksum');
  // Copy the bytes, because a cached reply would otherwise keep the whole image in memory.
  return { keys, timeMs, retention, ...readSessions(new ByteReader(new Uint8Array(bytes.subarray(reader.at)))) };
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

function* readKeys(
  reader: ByteReader,
  { revision, count, stepMax }: { readonly revision: Revision; readonly count: number; readonly stepMax: number },
): Steps<History> {
  const keys = new Keyspace(revision, revision, revision + 1);
  const stepCounter = new StepCounter(stepMax);
  for (let i = 0; i < count; i++) {
    const kv = readKeyValue(reader);
    keys.load(kv);
    if (stepCounter.isStepOver(kv.value.length)) yield;
  }
  return { keys, retention: new Retention() };
}

function writeExtension(out: ByteWriter, keys: Keyspace, from: Revision, { limits, marks }: Retention): void {
  out.varint(keys.compacted).varint(from).varint(keys.written);
  writeLimits(out, limits);
  out.varint(marks.length);
  for (const mark of marks) out.varint(mark.revision).varint(mark.timeMs).varint(mark.written);
  for (const { id, ttlSeconds, remainingMs } of keys.leases.all()) {
    writeLease(out.u8(LEASE), id);
    out.varint(ttlSeconds).varint(remainingMs);
  }
  out.u8(END);
}

function* readHistory(reader: ByteReader, revision: Revision, stepMax: number): Steps<History> {
  const [compacted, from, written] = [reader.varint(), reader.varint(), reader.varint()];
  const limits = readLimits(reader);
  const markCount = reader.varint();
  if (markCount > MARKS_MAX) throw new DecodeError(`too many history marks in an image: ${markCount}`);
  const marks: Mark[] = [];
  for (let i = 0; i < markCount; i++)
    marks.push({ revision: reader.varint(), timeMs: reader.varint(), written: reader.varint() });
  const keys = new Keyspace(revision, compacted, from);
  for (let kind = reader.u8(); kind !== END; kind = reader.u8()) {
    if (kind !== LEASE) throw new DecodeError(`unknown lease record type ${kind}`);
    keys.leases.grant({ id: readLease(reader), ttlSeconds: reader.varint(), remainingMs: reader.varint() });
  }
  const stepCounter = new StepCounter(stepMax);
  for (let kind = reader.u8(); kind !== END; kind = reader.u8()) {
    const kv = readKey(reader, kind);
    keys.load(kv);
    if (stepCounter.isStepOver(kv.value.length)) yield;
  }
  let last = from;
  for (let kind = reader.u8(); kind !== END; kind = reader.u8()) {
    const event =
      kind === DELETION
        ? { kind: 'delete' as const, key: reader.blob(), modRevision: reader.varint() }
        : { kind: 'put' as const, ...readKey(reader, kind) };
    if (event.modRevision < last || event.modRevision > revision)
      throw new DecodeError('the history in the image is out of order');
    last = event.modRevision;
    keys.replay(event);
    if (stepCounter.isStepOver(event.kind === 'put' ? event.value.length : 0)) yield;
  }
  keys.written = written;
  return { keys, retention: new Retention(limits, marks) };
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
