/**
 * Encodes log entries and configurations in the format that the write-ahead log, the peer protocol and snapshots share.
 * Type numbers are append-only, because new versions must read old logs. See raft.md section 2.
 */
import { assert, present } from '../../base/assert.ts';
import { ByteReader, ByteWriter } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import { isMemberId } from '../../model/ids.ts';
import type { LogIndex, MemberId, Term } from '../../model/ids.ts';
import type { Configuration, Entry, EntryKind, LogId } from '../../model/cluster/log.ts';

/**
 * The maximum size of an entry's data. It fits the largest possible command (10.5 MiB) and its envelope. See
 * raft.md section 15.
 */
export const ENTRY_DATA_BYTES_MAX: number = 11 * 1024 * 1024;
/**
 * The maximum length of each list in a configuration. Real configurations have up to seven voters and four learners, so
 * this only guards against malicious input.
 */
export const CONFIGURATION_MEMBERS_MAX = 64;
/** A member ID consists of the node ID, `@` and the data ID, which is 64 + 1 + 16 bytes. */
const MEMBER_ID_BYTES_MAX = 81;
const CONFIGURATION_FORMAT = 1;

/** These numbers are append-only and never change their meaning. */
const KIND_NUMBERS: Readonly<Record<EntryKind, number>> = { noop: 1, command: 2, config: 3 };
const KINDS_BY_NUMBER: ReadonlyMap<number, EntryKind> = new Map(
  (Object.keys(KIND_NUMBERS) as EntryKind[]).map((kind) => [KIND_NUMBERS[kind], kind]),
);

/** Appends `index term kind data` to `writer`. */
export function writeEntry(writer: ByteWriter, entry: Entry): void {
  assert(entry.data.length <= ENTRY_DATA_BYTES_MAX, 'an entry must not exceed its size limit');
  writer.varint(entry.index).varint(entry.term);
  writer.u8(present(KIND_NUMBERS[entry.kind], 'every entry kind must have a numeric code')).blob(entry.data);
}

/**
 * Reads an entry written by {@link writeEntry}, or throws `DecodeError`. The data is a view into the reader's buffer. A
 * `config` entry's data is validated here, so that later readers can rely on it.
 */
export function readEntry(reader: ByteReader): Entry {
  const index = reader.varint() as LogIndex;
  const term = reader.varint() as Term;
  if (index === 0 || term === 0) throw new DecodeError("an entry's index and term must not be 0");
  const number = reader.u8();
  const kind = KINDS_BY_NUMBER.get(number);
  if (kind === undefined) throw new DecodeError(`entry kind ${number} is unknown`);
  const data = reader.blob(ENTRY_DATA_BYTES_MAX);
  if (kind === 'config') decodeConfiguration(data);
  return { index, term, kind, data };
}

/** Returns approximately how many bytes {@link writeEntry} adds, for batching by size. */
export function entrySize(entry: Entry): number {
  return entry.data.length + 16;
}

export function encodeConfiguration(configuration: Configuration): Uint8Array {
  const writer = new ByteWriter(256).u8(CONFIGURATION_FORMAT);
  for (const members of listsOf(configuration)) {
    assert(members.length <= CONFIGURATION_MEMBERS_MAX, 'a configuration list must not exceed its limit');
    writer.varint(members.length);
    for (const member of members) writer.text(member);
  }
  return writer.bool(configuration.autoLeave).finish();
}

/** Decodes a configuration. Throws `DecodeError` unless the bytes contain exactly one valid configuration. */
export function decodeConfiguration(bytes: Uint8Array): Configuration {
  const reader = new ByteReader(bytes);
  const format = reader.u8();
  if (format !== CONFIGURATION_FORMAT) throw new DecodeError(`configuration format ${format} is unknown`);
  const voters = readMembers(reader);
  const votersOutgoing = readMembers(reader);
  const learners = readMembers(reader);
  const learnersNext = readMembers(reader);
  const autoLeave = reader.bool();
  reader.end();
  if (voters.length === 0) throw new DecodeError('a configuration has no voters');
  const voting = new Set<string>([...voters, ...votersOutgoing]);
  if (learners.some((member) => voting.has(member)))
    throw new DecodeError('a member must not be both a learner and a voter');
  const outgoing = new Set<string>(votersOutgoing);
  if (learnersNext.some((member) => !outgoing.has(member)))
    throw new DecodeError('a member that is being demoted to learner must be an outgoing voter');
  return { voters, votersOutgoing, learners, learnersNext, autoLeave };
}

export function writeLogId(writer: ByteWriter, id: LogId): void {
  writer.varint(id.term).varint(id.index);
}

export function readLogId(reader: ByteReader): LogId {
  const term = reader.varint() as Term;
  const index = reader.varint() as LogIndex;
  return { term, index };
}

/** Reads a sorted list of unique member IDs. Anything else is rejected rather than repaired. */
function readMembers(reader: ByteReader): MemberId[] {
  const count = reader.varint();
  if (count > CONFIGURATION_MEMBERS_MAX) throw new DecodeError(`a configuration list has too many members: ${count}`);
  const members: MemberId[] = [];
  let previous = '';
  for (let i = 0; i < count; i++) {
    const text = reader.text(MEMBER_ID_BYTES_MAX);
    if (!isMemberId(text)) throw new DecodeError('a configuration contains a malformed member id');
    if (i > 0 && text <= previous) throw new DecodeError('a configuration list is unsorted or contains duplicates');
    members.push(text);
    previous = text;
  }
  return members;
}

function listsOf(configuration: Configuration): readonly (readonly MemberId[])[] {
  return [configuration.voters, configuration.votersOutgoing, configuration.learners, configuration.learnersNext];
}
