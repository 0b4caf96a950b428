/**
 * A node stops when it cannot read an entry or a snapshot. Other nodes have applied it, so skipping it would make this
 * node's state diverge.
 */
import { DecodeError } from '../../../base/errors.ts';
import type { LogIndex } from '../../../model/ids.ts';
import type { Entry, SnapshotMeta } from '../../../model/cluster/log.ts';
import { NewerVersionError } from '../../../wire/command/command.ts';
import type { WantedResults } from '../../kv/kv.ts';
import type { ReplicatedState, Applied } from './replicated-state.ts';

/** Applies the next entry. If the entry cannot be read, changes nothing and returns the reason to stop. */
export function applyEntry(
  state: ReplicatedState,
  entry: Entry,
  wanted?: WantedResults | 'deferred',
): Applied | string {
  try {
    return state.apply(entry, wanted);
  } catch (error) {
    // The entry's checksum is valid, so a decoding error means that a newer version wrote it.
    if (!(error instanceof DecodeError)) throw error;
    return unreadableEntry(entry.index, error);
  }
}

export function unreadableEntry(index: LogIndex, problem: DecodeError): string {
  return `log entry ${index} cannot be read by this version of funknode (${problem.message}): ${remedy(problem)}`;
}

export function unreadableSnapshot({ lastLog }: SnapshotMeta, problem: DecodeError): string {
  return `a snapshot at index ${lastLog.index} cannot be read by this version of funknode (${problem.message}): ${remedy(problem)}`;
}

/** Returns the advice for the operator. */
function remedy(problem: DecodeError): string {
  const since = problem instanceof NewerVersionError ? problem.since : undefined;
  const version = since === undefined ? 'the version that the other nodes run' : `version ${since} or newer`;
  return `install ${version} on this node and start it again; its data is not damaged`;
}
