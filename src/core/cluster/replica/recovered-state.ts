/**
 * Computes the state that results from applying every entry in a log, whether or not it is committed. Operators use
 * this to continue from the longest surviving log after a cluster has permanently lost its quorum (raft.md 14, R-4).
 * hashicorp/raft's RecoverCluster and etcd's force-new-cluster do the same.
 */
import { DecodeError } from '../../../base/errors.ts';
import { inOneTurn } from '../../../base/steps.ts';
import type { StateCopy, OpenParts } from '../../../model/cluster/backup.ts';
import type { ClusterId, LogIndex, MemberId, Term } from '../../../model/ids.ts';
import { NO_INDEX } from '../../../model/ids.ts';
import type { Revision } from '../../../model/kv/kv.ts';
import type { Configuration, LogId, RecoveredLog } from '../../../model/cluster/log.ts';
import { type ImageInParts, PART_BYTES } from '../../../model/cluster/snapshot-parts.ts';
import type { ShardHash } from '../../../model/shards/shard-hash.ts';
import { MapState, nextEpoch } from '../../sharding/sharding.ts';
import { encodeCommand } from '../../../wire/command/command.ts';
import { decodeShardCommand } from '../../../wire/sharding/map-entry.ts';
import { ImageDecoder, ImageStream } from './image-stream.ts';
import { recordMembers } from './number-records.ts';
import {
  type CreationRecord,
  findCreationRecord,
  findReplaced,
  type ReadImage,
  replacedMember,
  ReplicatedState,
} from './replicated-state.ts';
import { firstTimeAbove, floorsAt } from './token-floor.ts';

export interface RecoveredState {
  readonly last: LogId;
  /** The number of entries that are not known to be committed. Recovery treats them as committed. */
  readonly uncertain: number;
  /** The cluster's creation record, or undefined if the log never belonged to a cluster. */
  readonly founding: CreationRecord | undefined;
  readonly configuration: Configuration;
  readonly shardMapVersion: LogIndex;
}

export interface ForcedState<Image = Uint8Array> extends RecoveredState {
  /** The position at which the new cluster's log starts. */
  readonly base: LogId;
  /**
   * The image for a snapshot at `base`. It excludes all former members, so their nodes can return only as new members.
   */
  readonly image: Image;
  /** The revision of the store in the image. */
  readonly revision: Revision;
  /** The earliest time that yields counter floors above the old state's counters. */
  readonly floorNeededMs: number;
}

export interface ForcedOptions {
  /** Whether the store keeps its revision and its history, instead of starting at the floor. */
  readonly keepsRevision?: boolean | undefined;
  /** Default: the old cluster's name. */
  readonly clusterName?: string | undefined;
}

/** `snapshot` is the content of the log's snapshot, if the log has only its beginning. */
export function recoveredState(log: RecoveredLog, snapshot?: ImageInParts): RecoveredState {
  return summarizeReplay(log, replay(log, snapshot));
}

/** What a log shows about its cluster, for a comparison with another cluster. */
export interface LogSummary {
  readonly creation: CreationRecord | undefined;
  readonly replaces: readonly ClusterId[];
  readonly index: LogIndex;
  /** Whether the cluster has stored a key or changed its shard settings. */
  readonly hasData: boolean;
  /** This and the following fields are known only if the snapshot is small, as that of an empty cluster is. */
  readonly shardHash?: ShardHash;
  readonly shardCount?: number | undefined;
  /** The lowest fencing token that the next shard map can assign. */
  readonly nextEpoch?: LogIndex;
}

/** Summarizes a log without loading a large snapshot. */
export function summarizeLog(log: RecoveredLog): LogSummary {
  const index = log.entries.at(-1)?.index ?? log.snapshot?.meta.lastLog.index ?? NO_INDEX;
  const outline = { creation: findCreationRecord(log), replaces: findReplaced(log), index };
  if (log.snapshot?.size !== undefined) return { ...outline, hasData: true };
  const { state, map } = replay(log);
  const hasData = !state.isStoreUnused || map.settings.version > 0;
  const shardCount = map.active?.shardCount ?? state.creation?.shardCount;
  const epoch = nextEpoch(map.active, index + 1, state.epochFloor);
  return { ...outline, hasData, shardHash: state.shardHash, shardCount, nextEpoch: epoch };
}

/**
 * Computes the initial state of a new cluster. `replaced` is the cluster that it replaces, or undefined if the old
 * cluster may keep running (as with a restored copy). The counters start at the floors derived from the time `floorMs`
 * (raft.md I-29). If `floorMs` is omitted, the state is only a placeholder, with a lower index than any state that has
 * a floor.
 */
export function forcedState(
  log: RecoveredLog,
  replaced?: ClusterId,
  floorMs?: number,
  options: ForcedOptions = {},
): ForcedState {
  const replayed = replay(log);
  const forced = force(log, replayed, { ...options, replaced, floorMs });
  return { ...forced, image: replayed.state.image(replayed.map.image()) };
}

interface ForceOptions extends ForcedOptions {
  readonly replaced: ClusterId | undefined;
  readonly floorMs: number | undefined;
}

/** Like {@link forcedState}, but holds only the store in memory, as {@link copyOfLogInParts} does. */
export function forcedStateInParts(
  log: RecoveredLog,
  snapshot: ImageInParts | undefined,
  options: ForceOptions,
): ForcedState<Uint8Array | OpenParts> {
  const replayed = replay(log, snapshot);
  const forced = force(log, replayed, options);
  return { ...forced, image: imageInParts(replayed.state, replayed.map.image()) };
}

/** Changes the replayed state into the new cluster's. */
function force(
  log: RecoveredLog,
  { state, map }: Replayed,
  { replaced, floorMs, keepsRevision = false, clusterName }: ForceOptions,
): Omit<ForcedState, 'image'> {
  const found = summarizeReplay(log, { state, map });
  const { voters, votersOutgoing, learners } = found.configuration;
  const floors = floorsAt(floorMs ?? 0);
  const highestEpoch = Math.max(found.last.index, map.active?.committedAt ?? 0, state.epochFloor) as LogIndex;
  const floorNeededMs = firstTimeAbove(highestEpoch, keepsRevision ? 0 : state.kv.revision);
  const base = {
    term: Math.max(floors.term, log.hardState.term + 1) as Term,
    index: Math.max(floors.index, found.last.index + (floorMs === undefined ? 1 : 2)) as LogIndex,
  };
  let index = found.last.index;
  const marker = replaced === undefined ? [] : [replacedMember(replaced)];
  for (const member of new Set<MemberId>([...voters, ...votersOutgoing, ...learners, ...marker])) {
    index = (index + 1) as LogIndex;
    const data = encodeCommand({ kind: 'exclude', member });
    state.apply({ index, term: base.term, kind: 'command', data });
  }
  // The new cluster keeps the declared minimum number of voters, but does not inherit the `shrunk-from` record.
  const dropped = recordMembers('shrunk-from').filter((one) => state.isExcluded(one));
  // A copy stops no cluster, not even one that its original has replaced.
  if (replaced === undefined) dropped.push(...state.replaces.map(replacedMember));
  for (const member of dropped) {
    index = (index + 1) as LogIndex;
    state.apply({ index, term: base.term, kind: 'command', data: encodeCommand({ kind: 'include', member }) });
  }
  // No node of the new cluster is restarting under the old cluster's permit.
  if (state.permit !== undefined) {
    index = (index + 1) as LogIndex;
    const data = encodeCommand({ kind: 'givePermit', index: state.permit.index });
    state.apply({ index, term: base.term, kind: 'command', data });
  }
  if (clusterName !== undefined) state.rename(clusterName);
  if (!keepsRevision) state.kv.jump(Math.max(floors.revision - state.kv.revision, 1), base.index);
  return { ...found, base, revision: state.kv.revision, floorNeededMs };
}

/**
 * Returns the state in a stopped node's log, including entries that are not known to be committed. Returns undefined if
 * the node never belonged to a cluster.
 */
export function copyOfLog(log: RecoveredLog, clusterId: ClusterId | undefined): StateCopy | undefined {
  return copyOfReplay(log, clusterId, replay(log), (state, shardImage) => state.image(shardImage));
}

/**
 * Like {@link copyOfLog}, but holds only the store in memory, and neither of its serialized forms. `snapshot` is the
 * content of the log's snapshot, if the log has only its beginning.
 */
export function copyOfLogInParts(
  log: RecoveredLog,
  clusterId: ClusterId | undefined,
  snapshot: ImageInParts | undefined,
): (Omit<StateCopy, 'image'> & { readonly image: Uint8Array | OpenParts }) | undefined {
  return copyOfReplay(log, clusterId, replay(log, snapshot), imageInParts);
}

function imageInParts(state: ReplicatedState, shardImage: Uint8Array): Uint8Array | OpenParts {
  return state.kv.isUntouched
    ? state.image(shardImage)
    : new ImageStream(inOneTurn(state.openImage(shardImage)), PART_BYTES);
}

/** Decodes an image, and returns the version of its shard map. Throws {@link DecodeError} if it is unreadable. */
export function shardMapVersionOf(image: ImageInParts, keepsKeys: boolean): LogIndex {
  const map = new MapState();
  map.install(decodeParts(image, keepsKeys).shardImage);
  return map.activeVersion;
}

function decodeParts({ length, parts }: ImageInParts, keepsKeys: boolean): ReadImage {
  const decoder = new ImageDecoder(length, keepsKeys);
  for (const part of parts) decoder.push(part);
  const { result = new DecodeError('the state image is incomplete') } = decoder;
  if (result instanceof DecodeError) throw result;
  return result;
}

function copyOfReplay<Image>(
  log: RecoveredLog,
  clusterId: ClusterId | undefined,
  { state, map }: Replayed,
  serialize: (state: ReplicatedState, shardImage: Uint8Array) => Image,
): (Omit<StateCopy, 'image'> & { readonly image: Image }) | undefined {
  const { creation, configuration, configurationIndex } = state;
  if (clusterId === undefined || creation === undefined) return undefined;
  const { last, uncertain, shardMapVersion: mapVersion } = summarizeReplay(log, { state, map });
  const meta = { clusterId, lastLog: last, configuration, configurationIndex };
  const image = serialize(state, map.image());
  return { meta, image, term: log.hardState.term, ledBy: '', uncertain, mapVersion, ...creation };
}

/** Returns a log that contains the copy's state. */
export function logOfCopy({ meta, image, term, uncertain }: StateCopy): RecoveredLog {
  const commitHint = (meta.lastLog.index - uncertain) as LogIndex;
  const snapshot = { meta, bytes: image };
  return { hardState: { term, vote: null }, snapshot, entries: [], commitHint, tornTail: undefined };
}

interface Replayed {
  readonly state: ReplicatedState;
  readonly map: MapState;
}

function replay({ snapshot, entries }: RecoveredLog, inParts?: ImageInParts): Replayed {
  const state = new ReplicatedState();
  const map = new MapState();
  if (snapshot !== undefined) {
    const { meta, bytes } = snapshot;
    map.install(inParts === undefined ? state.restore(meta, bytes) : state.replaceBy(meta, decodeParts(inParts, true)));
  }
  for (const entry of entries) {
    if (entry.index <= state.appliedIndex) continue;
    const applied = state.apply(entry);
    if (applied.kind !== 'shard') continue;
    const command = decodeShardCommand(applied.bytes, map.active);
    if (!(command instanceof DecodeError)) map.apply(entry.index, entry.term, command, state.epochFloor);
  }
  return { state, map };
}

function summarizeReplay({ commitHint, snapshot }: RecoveredLog, { state, map }: Replayed): RecoveredState {
  const { appliedIndex: index, appliedTerm: term, creation, configuration } = state;
  const known = Math.max(commitHint, snapshot?.meta.lastLog.index ?? NO_INDEX);
  const uncertain = Math.max(0, index - known);
  return { last: { index, term }, uncertain, founding: creation, configuration, shardMapVersion: map.activeVersion };
}
