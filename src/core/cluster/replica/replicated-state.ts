/**
 * The replicated state other than the shard map: the cluster's creation record, the members that operators have
 * removed, the configuration at the applied index, the restart permit, the enabled features, and the key-value store.
 * It is a pure function of the log, and uses no clock or randomness (raft.md 13).
 */
import { assert } from '../../../base/assert.ts';
import { ByteReader, ByteWriter } from '../../../base/bytes.ts';
import { crc32c } from '../../../base/crc32c.ts';
import { DecodeError } from '../../../base/errors.ts';
import { IncomingBytes } from '../../../base/incoming-bytes.ts';
import { inOneTurn, type Steps } from '../../../base/steps.ts';
import type { ShardHash } from '../../../model/shards/shard-hash.ts';
import { type CapturedKv, type EntryFacts, Kv, readKv, type RestoredKv, type WantedResults } from '../../kv/kv.ts';
import { featureNumber } from '../../../model/cluster/features.ts';
import type { Boot, ClusterId, LogIndex, MemberId, NodeId, DataId, Term } from '../../../model/ids.ts';
import { isClusterId, isMemberId, isNodeId, memberId, nodeIdOf, NO_INDEX, NO_TERM } from '../../../model/ids.ts';
import type { KvReply, Revision } from '../../../model/kv/kv.ts';
import type { Configuration, Entry, RecoveredLog, SnapshotMeta } from '../../../model/cluster/log.ts';
import { EMPTY_CONFIGURATION } from '../../../model/cluster/log.ts';
import type { Pause } from '../../../model/cluster/pause.ts';
import { PERMIT_HOLDER_BYTES_MAX, type RestartPermit } from '../../../model/cluster/restart-permit.ts';
import type { AppliedTiming, Timing } from '../../../model/cluster/timing.ts';
import type { Command } from '../../../wire/command/command.ts';
import { decodeCommand, readFeature, writeFeature } from '../../../wire/command/command.ts';
import { readTiming, readTimingRecord, writeTiming, writeTimingRecord } from '../../../wire/command/timing-record.ts';
import { decodeKvBatch } from '../../../wire/kv/batch.ts';
import { decodeConfiguration } from '../../../wire/raft/entry.ts';
import { isNumberRecord } from './number-records.ts';
import { pausesAfter, readPauses, writePauses } from './pause-records.ts';
import { floorsAt } from './token-floor.ts';

/**
 * The image format without sections. It is used whenever the state does not need any sections, so that all versions
 * compute the same digest.
 */
const IMAGE_PLAIN = 1;
/**
 * The plain format followed by sections, each of which consists of a number and a blob. Section numbers are
 * append-only.
 */
const IMAGE_WITH_SECTIONS = 2;
const SECTION_KV = 1;
const SECTION_PERMIT = 10;
const SECTION_FEATURES = 11;
/** Present only if the `pause` feature is enabled. */
const SECTION_PAUSES = 12;
/** Present only if the `timing` feature is enabled. */
const SECTION_TIMING = 13;
/** Present only if the `token-floor` feature is enabled. */
const SECTION_FLOORS = 14;
/** The number of keys, or KiB of values, per step when serializing a whole image, and when only measuring one. */
const WRITE_STEP_MAX = 500;
const MEASURE_STEP_MAX = 16_384;
const SMALL_IMAGE_BYTES = 1_024 * 1_024;
/**
 * The maximum number of removed members to remember, which is enough for one per machine. Beyond this limit, the oldest
 * is dropped.
 */
const EXCLUDED_MAX = 1024;

/** The record of the cluster's creation, which is the second entry in its log. */
export interface CreationRecord {
  readonly clusterName: string;
  readonly createdMs: number;
  readonly shardCount: number;
  /** Undefined if an older version created the cluster, in which case each node uses its own options. */
  readonly timing?: Timing;
}

/** The settings of a new cluster. The state keeps the hash as a feature, which locks out older versions. */
export interface NewCluster extends CreationRecord {
  readonly shardHash?: ShardHash | undefined;
  /** Whether the fencing tokens start at the floors for `createdMs` (token-floor.ts), instead of at 1. */
  readonly raisesTokens?: boolean | undefined;
}

/** The lower bounds of the fencing tokens. */
interface TokenFloors {
  /** The lowest epoch that a shard map can assign. */
  readonly epoch: LogIndex;
  /** The revision of the empty store. */
  readonly revision: Revision;
}

/** The result of applying an entry, which is passed to the affected components. */
export type Applied =
  | { readonly kind: 'nothing' }
  | { readonly kind: 'shard'; readonly bytes: Uint8Array }
  /** One reply for each request in the entry. */
  | { readonly kind: 'kv'; readonly replies: readonly KvReply[] }
  /** The caller must apply the encoded batch to the store. */
  | { readonly kind: 'kvDeferred'; readonly bytes: Uint8Array; readonly facts: EntryFacts }
  | { readonly kind: 'created' }
  | { readonly kind: 'configured' }
  | { readonly kind: 'exclusions' }
  /** The restart permit was granted, extended or released. */
  | { readonly kind: 'permit' }
  | { readonly kind: 'timing' }
  /** A feature was enabled, so the log may contain entries that older versions cannot read. */
  | { readonly kind: 'feature' };

/** An image that is serialized from the live store on demand. The store retains its data for as long as it is held. */
export interface OpenImage {
  readonly size: number;
  write(out: ByteWriter, stepMax: number): Steps<void>;
  /** Returns the size of the versions that have been overwritten or deleted since. They cannot be freed yet. */
  supersededSince(): number;
  writtenSince(): number;
  /** Returns the function that releases the hold. The first hold must be taken in the turn that opened the image. */
  hold(): () => void;
}

export class ReplicatedState {
  readonly kv: Kv = new Kv();
  #appliedIndex: LogIndex = NO_INDEX;
  #appliedTerm: Term = NO_TERM;
  #creation: CreationRecord | undefined;
  #configuration: Configuration = EMPTY_CONFIGURATION;
  #configurationIndex: LogIndex = NO_INDEX;
  readonly #excluded: Set<MemberId> = new Set();
  #permit: RestartPermit | undefined;
  #pauses: readonly Pause[] = [];
  #timing: AppliedTiming | undefined;
  #floors: TokenFloors | undefined;
  readonly #features: Set<number> = new Set();
  #highestFeature = 0;
  #isLoading = false;
  /** The cached digest of everything except the key-value store. */
  #baseDigest: { readonly shardImage: Uint8Array; readonly digest: number } | undefined;

  get appliedIndex(): LogIndex {
    return this.#appliedIndex;
  }

  /** Whether the keys have been discarded for a snapshot that is being loaded. They must not be read until then. */
  get isLoading(): boolean {
    return this.#isLoading;
  }

  /** Frees the memory of the keys. No entry may be applied until {@link replaceBy} has been called. */
  unloadKeys(): void {
    this.#isLoading = true;
    this.kv.unloadKeys();
  }

  get appliedTerm(): Term {
    return this.#appliedTerm;
  }

  get creation(): CreationRecord | undefined {
    return this.#creation;
  }

  /** Only for the initial state of a restored cluster, because no log entry records the change. */
  rename(clusterName: string): void {
    this.#creation &&= { ...this.#creation, clusterName };
    this.#baseDigest = undefined;
  }

  /**
   * Whether the store is as it was when the cluster was created. Before 0.11.0, `--raise-tokens` raised the revision
   * without recording a floor.
   */
  get isStoreUnused(): boolean {
    return this.kv.isUntouched || this.kv.isUntouchedAt(floorsAt(this.#creation?.createdMs ?? 0).revision);
  }

  /** Whether the cluster can be dissolved without losing anything that users have stored. */
  get isStoreEmpty(): boolean {
    return this.isStoreUnused || this.kv.hasOnlyRoot;
  }

  /** The lowest epoch that a shard map can assign, or 0 if the log index alone determines it. */
  get epochFloor(): LogIndex {
    return this.#floors?.epoch ?? NO_INDEX;
  }

  /** The cluster's hash. It is valid once {@link creation} is defined. */
  get shardHash(): ShardHash {
    return this.#features.has(featureNumber('murmur3')) ? 'murmur3' : 'crc64';
  }

  get configuration(): Configuration {
    return this.#configuration;
  }

  get configurationIndex(): LogIndex {
    return this.#configurationIndex;
  }

  /** Returns the snapshot header for the current state. */
  metaFor(clusterId: ClusterId): SnapshotMeta {
    const lastLog = { term: this.#appliedTerm, index: this.#appliedIndex };
    return { clusterId, lastLog, configuration: this.#configuration, configurationIndex: this.#configurationIndex };
  }

  get permit(): RestartPermit | undefined {
    return this.#permit;
  }

  /** The recorded pauses. Expired pauses stay in the list until the next pause or resume command is applied. */
  get pauses(): readonly Pause[] {
    return this.#pauses;
  }

  /** The latest timing entry, or undefined if the cluster still has the timing that it was created with. */
  get timing(): AppliedTiming | undefined {
    return this.#timing;
  }

  /** The numbers of the enabled features (model/cluster/features.ts). */
  get features(): ReadonlySet<number> {
    return this.#features;
  }

  /** The highest enabled feature, or 0 if none is enabled. */
  get highestFeature(): number {
    return this.#highestFeature;
  }

  isExcluded(member: MemberId): boolean {
    return this.#excluded.has(member);
  }

  /** Whether any member has been excluded. */
  get hasExclusions(): boolean {
    for (const member of this.#excluded) if (!isNumberRecord(member)) return true;
    return false;
  }

  /**
   * Returns true if the member has been excluded and is no longer in the group. An excluded voter keeps its vote as
   * long as the group needs it.
   */
  hasRemoved(member: MemberId): boolean {
    const { voters, votersOutgoing, learners } = this.#configuration;
    return this.#excluded.has(member) && ![...voters, ...votersOutgoing, ...learners].includes(member);
  }

  /** Returns true if a member with this node ID has been excluded, under any data ID. */
  hasExcluded(node: NodeId): boolean {
    return [...this.#excluded].some((member) => nodeIdOf(member) === node);
  }

  /** The clusters that an operator has replaced with this one, oldest first. */
  get replaces(): ClusterId[] {
    return [...this.#excluded].flatMap((member) => replacedBy(member) ?? []);
  }

  /**
   * Applies the next entry. The state and the applied index change atomically, unless `wanted` is `deferred`, which
   * leaves the store to the caller (`store-backlog.ts`).
   */
  apply(entry: Entry, wanted: WantedResults | 'deferred' = 'none'): Applied {
    assert(entry.index === this.#appliedIndex + 1, 'entries must be applied in order, without gaps');
    assert(!this.#isLoading, 'entries must not be applied while a snapshot is being loaded');
    const result = this.#applyEntry(entry, wanted);
    this.#appliedIndex = entry.index;
    this.#appliedTerm = entry.term;
    return result;
  }

  /**
   * Serializes everything that a new replica needs to continue after `appliedIndex`. `shardImage` is the serialized
   * shard map.
   */
  image(shardImage: Uint8Array): Uint8Array {
    return inOneTurn(this.imageSteps(shardImage));
  }

  /**
   * Like `image`, but works in steps of at most a few milliseconds. The result reflects the state at the first step.
   */
  *imageSteps(shardImage: Uint8Array): Steps<Uint8Array> {
    const out = new ByteWriter(shardImage.length + this.kv.imageBytes + 1_024);
    this.#writeBase(out, shardImage);
    this.#writeSections(out);
    if (!this.kv.isUntouched) {
      const end = out.u8(SECTION_KV).beginSection();
      const kv = this.kv.capture();
      yield* kv.write(out, WRITE_STEP_MAX);
      kv.release();
      end();
    }
    // The buffer is larger than needed. A large buffer is returned without copying, because its unused part is never
    // written to and so does not consume physical memory.
    return out.size < SMALL_IMAGE_BYTES ? out.finish() : out.take();
  }

  /**
   * Like `imageSteps`, but only measures the image, which is then serialized as it is read. The store must not be
   * untouched.
   */
  *openImage(shardImage: Uint8Array): Steps<OpenImage> {
    const head = new ByteWriter(shardImage.length + 1_024);
    this.#writeBase(head, shardImage);
    this.#writeSections(head);
    const kv = this.kv.capture();
    const kvSize = yield* kv.measure(MEASURE_STEP_MAX);
    return toOpenImage(head.u8(SECTION_KV).u64(kvSize).take(), kv, kvSize);
  }

  /**
   * Returns a digest that is equal on all replicas with the same state. Its cost does not depend on the number of keys.
   */
  digest(shardImage: Uint8Array): number {
    return this.beginDigest(shardImage)();
  }

  /** Like `digest`, but the store is included only when the returned function is called. */
  beginDigest(shardImage: Uint8Array): () => number {
    const digest = this.#digestOfBase(shardImage);
    return () => (this.kv.isUntouched ? digest : crc32c(new ByteWriter(4).u32(this.kv.digest()).finish(), digest));
  }

  #digestOfBase(shardImage: Uint8Array): number {
    if (this.#baseDigest?.shardImage !== shardImage) {
      const base = new ByteWriter(shardImage.length + 1_024);
      this.#writeBase(base, shardImage);
      this.#writeSections(base);
      this.#baseDigest = { shardImage, digest: crc32c(base.take()) };
    }
    return this.#baseDigest.digest;
  }

  #writeBase(out: ByteWriter, shardImage: Uint8Array): void {
    const isPlain = this.kv.isUntouched && this.#permit === undefined && this.#features.size === 0;
    out.u8(isPlain ? IMAGE_PLAIN : IMAGE_WITH_SECTIONS);
    writeCreation(out, this.#creation);
    out.varint(this.#excluded.size);
    for (const member of this.#excluded) out.text(member);
    out.blob(shardImage);
  }

  #writeSections(out: ByteWriter): void {
    // This section comes first, so that an older version fails here, where it can report which version to install.
    if (this.#features.size > 0) out.u8(SECTION_FEATURES).section((section) => writeFeatures(section, this.#features));
    if (this.#pauses.length > 0) out.u8(SECTION_PAUSES).section((section) => writePauses(section, this.#pauses));
    const timing = this.#timing;
    if (timing !== undefined)
      out.u8(SECTION_TIMING).section((section) => writeTimingRecord(section.varint(timing.index), timing));
    const floors = this.#floors;
    if (floors !== undefined)
      out.u8(SECTION_FLOORS).section((section) => section.varint(floors.epoch).varint(floors.revision));
    const permit = this.#permit;
    if (permit === undefined) return;
    out.u8(SECTION_PERMIT).section((section) => {
      section.text(permit.holder).text(permit.node).varint(permit.boot).varint(permit.leaseMs).varint(permit.index);
    });
  }

  /**
   * Replaces the whole state with an image, and returns the serialized shard map. If it throws a {@link DecodeError},
   * nothing has changed.
   */
  restore(meta: SnapshotMeta, bytes: Uint8Array): Uint8Array {
    const image = inOneTurn(readImage(bytes));
    if (image instanceof DecodeError) throw image;
    return this.replaceBy(meta, image);
  }

  /**
   * Replaces the whole state with the result of {@link readImage}, which must not be reused. Returns the serialized
   * shard map.
   */
  replaceBy(
    meta: SnapshotMeta,
    { creation, excluded, shardImage, kv, permit, pauses, timing, floors, features }: ReadImage,
  ): Uint8Array {
    this.#baseDigest = undefined;
    this.#isLoading = false;
    this.#permit = permit;
    this.#pauses = pauses;
    this.#timing = timing;
    this.#floors = floors;
    this.#features.clear();
    for (const feature of features) this.#features.add(feature);
    this.#highestFeature = Math.max(0, ...features);
    this.kv.isLarge = this.#features.has(featureNumber('large-store'));
    if (kv === undefined) this.kv.clear(floors?.revision);
    else this.kv.replaceBy(kv, floors?.revision);
    this.#appliedIndex = meta.lastLog.index;
    this.#appliedTerm = meta.lastLog.term;
    this.#configuration = meta.configuration;
    this.#configurationIndex = meta.configurationIndex;
    this.#creation = creation;
    this.#excluded.clear();
    for (const member of excluded) this.#excluded.add(member);
    return shardImage;
  }

  #applyEntry(entry: Entry, wanted: WantedResults | 'deferred'): Applied {
    if (entry.kind === 'noop') return { kind: 'nothing' };
    if (entry.kind === 'config') {
      this.#configuration = decodeConfiguration(entry.data);
      this.#configurationIndex = entry.index;
      return { kind: 'configured' };
    }
    return this.#applyCommand(entry, decodeCommand(entry.data), wanted);
  }

  #applyCommand(entry: Entry, command: Command, wanted: WantedResults | 'deferred'): Applied {
    // Writing the first key changes the image format, which also invalidates the cached digest.
    if (command.kind !== 'kv' || this.kv.isUntouched) this.#baseDigest = undefined;
    switch (command.kind) {
      case 'create':
        // Ignore any later creation record, because nodes already rely on the first one.
        if (this.#creation === undefined) this.#create(command);
        return { kind: 'created' };
      case 'raiseEpochs': {
        const epoch = Math.max(this.epochFloor, command.floor) as LogIndex;
        this.#floors = { epoch, revision: this.kv.position.firstRevision };
        return { kind: 'nothing' };
      }
      case 'shard':
        return { kind: 'shard', bytes: command.bytes };
      case 'kv': {
        const facts = { index: entry.index, term: entry.term, isLarge: this.kv.isLarge };
        if (wanted === 'deferred') return { kind: 'kvDeferred', bytes: command.bytes, facts };
        const batch = decodeKvBatch(command.bytes);
        return { kind: 'kv', replies: this.kv.apply(entry.index, entry.term, batch, wanted) };
      }
      case 'exclude':
        this.#excluded.delete(command.member);
        this.#excluded.add(command.member);
        this.#dropOldestExclusion();
        return { kind: 'exclusions' };
      case 'include':
        this.#excluded.delete(command.member);
        return { kind: 'exclusions' };
      case 'takePermit': {
        const before = this.#permit;
        // If two requests race, the first one gets the permit. The current holder may extend it.
        if (before !== undefined && before.holder !== command.holder) return { kind: 'nothing' };
        const { holder, node, boot, leaseMs } = command;
        this.#permit = { holder, node, boot, leaseMs, index: entry.index };
        return { kind: 'permit' };
      }
      case 'givePermit': {
        const before = this.#permit;
        if (before?.index !== command.index) return { kind: 'nothing' };
        this.#permit = undefined;
        return { kind: 'permit' };
      }
      case 'pause':
      case 'resume':
        this.#pauses = pausesAfter(this.#pauses, command, entry.index);
        return { kind: 'nothing' };
      case 'timing':
        this.#timing = { ...command.record, index: entry.index };
        return { kind: 'timing' };
      case 'feature':
        this.#enable(command.number);
        return { kind: 'feature' };
      case 'harmless':
        return { kind: 'nothing' };
    }
  }

  #create(command: Extract<Command, { kind: 'create' }>): void {
    this.#creation = toCreationRecord(command);
    if (command.shardHash === 'murmur3') this.#enable(featureNumber('murmur3'));
    if (command.raisesTokens !== true) return;
    this.#enable(featureNumber('token-floor'));
    this.#enable(featureNumber('task-table'));
    const { index, revision } = floorsAt(command.createdMs);
    this.#floors = { epoch: index, revision: Math.max(revision, this.kv.revision) };
    this.kv.clear(this.#floors.revision);
  }

  #enable(feature: number): void {
    this.#features.add(feature);
    this.#highestFeature = Math.max(this.#highestFeature, feature);
    this.kv.isLarge = this.#features.has(featureNumber('large-store'));
  }

  #dropOldestExclusion(): void {
    if (this.#excluded.size <= EXCLUDED_MAX) return;
    for (const oldest of this.#excluded) {
      this.#excluded.delete(oldest);
      return;
    }
  }
}

function toOpenImage(head: Uint8Array, kv: CapturedKv, kvSize: number): OpenImage {
  let holds = 0;
  return {
    size: head.length + kvSize,
    write: (out, stepMax) => kv.write(out.raw(head), stepMax),
    supersededSince: () => kv.supersededSince(),
    writtenSince: () => kv.writtenSince(),
    hold: () => {
      holds += 1;
      return () => {
        holds -= 1;
        if (holds === 0) kv.release();
      };
    },
  };
}

const REPLACED_PREFIX = 'replaced.';

/**
 * Returns the member ID used to record that this cluster replaces another one. The record is encoded as the exclusion
 * of a nonexistent member, so that every version can read it, keep it in snapshots and arrive at the same state.
 */
export function replacedMember(clusterId: ClusterId): MemberId {
  return memberId(`${REPLACED_PREFIX}${clusterId}` as NodeId, '0'.repeat(16) as DataId);
}

function replacedBy(member: MemberId): ClusterId | undefined {
  const node = nodeIdOf(member);
  const clusterId = node.slice(REPLACED_PREFIX.length);
  return isClusterId(clusterId) && replacedMember(clusterId) === member ? clusterId : undefined;
}

/**
 * Decodes an image in steps of at most a few milliseconds. The result shares no memory with the input. With `keepsKeys`
 * false, it only checks that the image is readable.
 */
export function* readImage(bytes: Uint8Array | IncomingBytes, keepsKeys = true): Steps<ReadImage | DecodeError> {
  try {
    return yield* decodeImage(bytes instanceof IncomingBytes ? bytes : new IncomingBytes(bytes), keepsKeys);
  } catch (error) {
    if (error instanceof DecodeError) return error;
    throw error;
  }
}

/** A decoded image. */
export interface ReadImage {
  readonly creation: CreationRecord | undefined;
  readonly excluded: readonly MemberId[];
  readonly shardImage: Uint8Array;
  readonly kv: RestoredKv | undefined;
  readonly permit: RestartPermit | undefined;
  readonly pauses: readonly Pause[];
  readonly timing: AppliedTiming | undefined;
  readonly floors: TokenFloors | undefined;
  readonly features: readonly number[];
}

function readBase(reader: ByteReader): Pick<ReadImage, 'creation' | 'excluded' | 'shardImage'> & { version: number } {
  const version = reader.u8();
  if (version !== IMAGE_PLAIN && version !== IMAGE_WITH_SECTIONS)
    throw new DecodeError(`unknown state image version ${version}`);
  const creation = readCreation(reader);
  const count = reader.varint();
  if (count > EXCLUDED_MAX) throw new DecodeError(`too many exclusions in a state image: ${count}`);
  const excluded: MemberId[] = [];
  for (let i = 0; i < count; i++) {
    const member = reader.text(128);
    if (!isMemberId(member)) throw new DecodeError('a member id in a state image is malformed');
    excluded.push(member);
  }
  return { version, creation, excluded, shardImage: new Uint8Array(reader.blob()) };
}

function* decodeImage(input: IncomingBytes, keepsKeys: boolean): Steps<ReadImage> {
  const { version, creation, excluded, shardImage } = yield* input.read(readBase);
  const readSection = (): Steps<Uint8Array> => input.read((reader) => reader.section());
  let kv: RestoredKv | undefined;
  let permit: RestartPermit | undefined;
  let pauses: Pause[] = [];
  let timing: AppliedTiming | undefined;
  let floors: TokenFloors | undefined;
  let features: number[] = [];
  while (version === IMAGE_WITH_SECTIONS && input.at < input.size) {
    const section = yield* input.read((reader) => reader.u8());
    if (section === SECTION_KV) {
      const size = yield* input.read((reader) => reader.u64());
      kv = yield* readKv(input, input.at + size, keepsKeys);
    } else if (section === SECTION_PERMIT) permit = readPermit(yield* readSection());
    else if (section === SECTION_PAUSES) pauses = readPauses(yield* readSection());
    else if (section === SECTION_TIMING) timing = readAppliedTiming(yield* readSection());
    else if (section === SECTION_FLOORS) floors = readFloors(yield* readSection());
    else if (section === SECTION_FEATURES) features = readFeatures(yield* readSection());
    // A section from another version cannot be skipped, because this replica's state would diverge from the others.
    else throw new DecodeError(`unknown section ${section} in a state image`);
  }
  if (input.at < input.size) throw new DecodeError(`${input.size - input.at} bytes are left over`);
  return { creation, excluded, shardImage, kv, permit, pauses, timing, floors, features };
}

function writeFeatures(out: ByteWriter, features: ReadonlySet<number>): void {
  out.varint(features.size);
  for (const feature of [...features].sort((a, b) => a - b)) writeFeature(out, feature);
}

function readFeatures(bytes: Uint8Array): number[] {
  const reader = new ByteReader(bytes);
  const features: number[] = [];
  for (let left = reader.varint(); left > 0; left--) features.push(readFeature(reader));
  reader.end();
  return features;
}

function readAppliedTiming(bytes: Uint8Array): AppliedTiming {
  const reader = new ByteReader(bytes);
  const index = reader.varint() as LogIndex;
  const record = readTimingRecord(reader);
  reader.end();
  return { ...record, index };
}

function readFloors(bytes: Uint8Array): TokenFloors {
  const reader = new ByteReader(bytes);
  const floors = { epoch: reader.varint() as LogIndex, revision: reader.varint() };
  reader.end();
  return floors;
}

function readPermit(bytes: Uint8Array): RestartPermit {
  const reader = new ByteReader(bytes);
  const holder = reader.text(PERMIT_HOLDER_BYTES_MAX);
  const node = reader.text(64);
  if (!isNodeId(node)) throw new DecodeError('a node id in a state image is malformed');
  const permit = {
    holder,
    node,
    boot: reader.varint() as Boot,
    leaseMs: reader.varint(),
    index: reader.varint() as LogIndex,
  };
  reader.end();
  return permit;
}

function toCreationRecord({
  clusterName,
  createdMs,
  shardCount,
  timing,
}: Extract<Command, { kind: 'create' }>): CreationRecord {
  return { clusterName, createdMs, shardCount, ...(timing && { timing }) };
}

/** The variants of the creation record in an image: absent, without timing settings, and with timing settings. */
const NO_CREATION = 0;
const CREATION = 1;
const CREATION_TIMED = 2;

function writeCreation(out: ByteWriter, creation: CreationRecord | undefined): void {
  if (creation === undefined) {
    out.u8(NO_CREATION);
    return;
  }
  const { clusterName, createdMs, shardCount, timing } = creation;
  out.u8(timing === undefined ? CREATION : CREATION_TIMED);
  out.text(clusterName).u64(createdMs).varint(shardCount);
  if (timing !== undefined) writeTiming(out, timing);
}

function readCreation(reader: ByteReader): CreationRecord | undefined {
  const form = reader.u8();
  if (form === NO_CREATION) return undefined;
  if (form > CREATION_TIMED) throw new DecodeError(`unknown creation record format ${form}`);
  const creation = { clusterName: reader.text(256), createdMs: reader.u64(), shardCount: reader.varint() };
  return form === CREATION ? creation : { ...creation, timing: readTiming(reader) };
}

/**
 * Returns the creation record from a log's snapshot or second entry. Returns undefined if the record is missing or
 * cannot be decoded. A decoding error is reported later, when the state is restored.
 */
export function findCreationRecord({ snapshot, entries }: RecoveredLog): CreationRecord | undefined {
  try {
    if (snapshot !== undefined) return readBase(new ByteReader(snapshot.bytes)).creation;
    const second = entries[1];
    const command = second?.kind === 'command' ? decodeCommand(second.data) : undefined;
    return command?.kind === 'create' ? toCreationRecord(command) : undefined;
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

/** Returns the replaced clusters of a log for which {@link findCreationRecord} has succeeded. */
export function findReplaced({ snapshot }: RecoveredLog): ClusterId[] {
  const excluded = snapshot === undefined ? [] : readBase(new ByteReader(snapshot.bytes)).excluded;
  return excluded.flatMap((member) => replacedBy(member) ?? []);
}
