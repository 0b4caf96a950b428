/**
 * Defines the state that a node may recover after a crash: all acknowledged writes, and any prefix of the writes that
 * were in progress.
 */
import { equalBytes } from '../../../src/base/bytes.ts';
import type { LogImage, Operation } from '../world/directory.ts';

/** The maximum number of snapshots that are written concurrently with batches. Any others wait. */
const SAVES_MAX = 4;

/**
 * Returns whether `found` equals `durable` plus a prefix of `asked`. Snapshots may lag behind writes that were
 * requested after them. After corruption (`mayFallBack`), an older snapshot is acceptable together with the entries
 * that it lacks.
 */
export function isValidRecovery(
  found: LogImage,
  durable: LogImage,
  asked: readonly Operation[],
  { mayFallBack }: { readonly mayFallBack: boolean },
): boolean {
  for (let count = 0; count <= asked.length; count++) {
    const begun = asked.slice(0, count);
    const saves = begun.filter(({ effect }) => effect.kind === 'saveSnapshot').slice(-SAVES_MAX);
    for (let chosen = 0; chosen < 2 ** saves.length; chosen++) {
      const behind = saves.filter((_, i) => (chosen & (1 << i)) !== 0);
      const image = durable.copy();
      for (const operation of begun)
        if (!behind.includes(operation)) image.apply(operation.effect, operation.freshDataId);
      if (isSame(found, image, mayFallBack)) return true;
    }
  }
  return false;
}

function isSame(found: LogImage, claimed: LogImage, mayFallBack: boolean): boolean {
  const isOneMember = found.dataId === claimed.dataId || isUnused(claimed);
  return (
    isOneMember &&
    found.clusterId === claimed.clusterId &&
    found.hardState.term === claimed.hardState.term &&
    found.hardState.vote === claimed.hardState.vote &&
    isSnapshotOf(found, claimed, mayFallBack) &&
    areEntriesOf(found, claimed)
  );
}

/**
 * Returns whether the node has not committed to anything yet, in which case it may restart with a different data ID.
 */
function isUnused({ clusterId, hardState, entries, snapshot }: LogImage): boolean {
  return clusterId === undefined && hardState.term === 0 && entries.length === 0 && snapshot === undefined;
}

function isSnapshotOf(found: LogImage, claimed: LogImage, mayFallBack: boolean): boolean {
  const mine = found.snapshot;
  const theirs = claimed.snapshot;
  const index = mine?.meta.lastLog.index ?? 0;
  const claimedIndex = theirs?.meta.lastLog.index ?? 0;
  if (index !== claimedIndex) return mayFallBack && index < claimedIndex;
  return mine === theirs || (mine !== undefined && theirs !== undefined && equalBytes(mine.bytes, theirs.bytes));
}

/**
 * Checks that the entries in both images are equal, and that `found` and its snapshot together cover the same range as
 * `claimed`.
 */
function areEntriesOf(found: LogImage, claimed: LogImage): boolean {
  if (found.lastIndex !== claimed.lastIndex) return false;
  if (found.firstIndex > (found.snapshot?.meta.lastLog.index ?? 0) + 1) return false;
  for (let index = Math.max(found.firstIndex, claimed.firstIndex); index <= found.lastIndex; index++) {
    const mine = found.entryAt(index);
    const theirs = claimed.entryAt(index);
    const isEqual = mine?.term === theirs?.term && mine?.kind === theirs?.kind;
    if (!isEqual || mine === undefined || theirs === undefined || !equalBytes(mine.data, theirs.data)) return false;
  }
  return true;
}
