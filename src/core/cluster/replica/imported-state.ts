/** Converts between the contents of a key-value store and the replicated state of a cluster. */
import { DecodeError } from '../../../base/errors.ts';
import { inOneTurn } from '../../../base/steps.ts';
import type { StateCopy } from '../../../model/cluster/backup.ts';
import { type FeatureName, featureNumber } from '../../../model/cluster/features.ts';
import { type ClusterId, type LogIndex, NO_INDEX, type Term } from '../../../model/ids.ts';
import type { StoreContents, StoreSummary } from '../../../model/kv/store-contents.ts';
import { type Command, encodeCommand } from '../../../wire/command/command.ts';
import { KV_BYTES_MAX, KV_LARGE_BYTES_MAX } from '../../../wire/kv/limits.ts';
import { buildStore, listContents, Retention, summarizeStore } from '../../kv/kv.ts';
import { MapState } from '../../sharding/sharding.ts';
import { HISTORY_BYTES, HISTORY_REVISIONS, UNLIMITED_HISTORY } from '../kv/history.ts';
import { recordMembers } from './number-records.ts';
import { type NewCluster, readImage, ReplicatedState } from './replicated-state.ts';

const TERM = 1 as Term;
/** The quota is not known yet, so the history is limited to what even a full store keeps. */
const LIMITS = { bytes: KV_LARGE_BYTES_MAX, historyBytes: HISTORY_BYTES, historyRevisions: HISTORY_REVISIONS };
const EMPTY_STORE: StoreContents = {
  revision: 1,
  compacted: 1,
  changes: [],
  leases: [],
  users: [],
  roles: [],
  isAuthEnabled: false,
};

/**
 * Returns the state of a cluster that has the given store and adaptive timing, but no members or shard map yet. Throws
 * {@link DecodeError} if the contents are invalid or do not fit.
 */
export function importStore(
  contents: StoreContents,
  clusterId: ClusterId,
  creation: NewCluster,
): { readonly copy: StateCopy; readonly store: StoreSummary } {
  const built = buildStore(contents, LIMITS);
  const features: FeatureName[] = built.keys.bytes > KV_BYTES_MAX ? ['large-store'] : [];
  const commands: Command[] = [
    { kind: 'create', ...creation },
    ...features.map((name) => ({ kind: 'feature', number: featureNumber(name) }) as const),
    ...recordMembers('adaptive-timing').map((member) => ({ kind: 'exclude', member }) as const),
  ];
  const state = new ReplicatedState();
  for (const [at, command] of commands.entries())
    state.apply({ index: (at + 1) as LogIndex, term: TERM, kind: 'command', data: encodeCommand(command) });
  const retention = new Retention(UNLIMITED_HISTORY);
  state.kv.replaceBy({ ...built, retention, timeMs: creation.createdMs, sessions: [], trace: 0 });
  const image = state.image(new MapState().image());
  const meta = state.metaFor(clusterId);
  const copy = { meta, image, term: TERM, ledBy: '', uncertain: 0, mapVersion: NO_INDEX, ...creation } as const;
  return { copy, store: summarizeStore(built) };
}

/** Returns the contents of the store in a state image. Throws {@link DecodeError} if the image is malformed. */
export function exportStore(image: Uint8Array): StoreContents {
  const read = inOneTurn(readImage(image));
  if (read instanceof DecodeError) throw read;
  return read.kv === undefined ? EMPTY_STORE : listContents(read.kv);
}
