/**
 * Converts the arguments of hook calls to and from parallel arrays. Cloning one object per shard would stall the node's
 * thread for tens of milliseconds at 65,535 shards.
 */
import type { LogIndex, ShardId } from '../../model/ids.ts';
import type { AcquireCall, AcquiredShard, ReleaseCall, ReleasedShard } from '../../model/ports/shard-hooks.ts';

export interface ReleaseColumns extends Omit<ReleaseCall, 'signal' | 'shards' | 'releaseExcept'> {
  readonly shards: readonly ShardId[];
  readonly epochs: readonly LogIndex[];
  readonly to: readonly ReleasedShard['to'][];
}

export interface AcquireColumns extends Omit<AcquireCall, 'signal' | 'shards'> {
  readonly shards: readonly ShardId[];
  readonly from: readonly AcquiredShard['from'][];
  readonly states: readonly AcquiredShard['state'][];
}

export function toReleaseColumns({ version, layout, deadlineMs, shards }: ReleaseCall): ReleaseColumns {
  return {
    version,
    layout,
    deadlineMs,
    shards: shards.map(({ shard }) => shard),
    epochs: shards.map(({ epoch }) => epoch),
    to: shards.map(({ to }) => to),
  };
}

export function toReleaseCall({ shards, epochs, to, ...call }: ReleaseColumns, signal: AbortSignal): ReleaseCall {
  return { ...call, signal, shards: shards.map((shard, i) => ({ shard, epoch: epochs[i] as LogIndex, to: to[i] })) };
}

export function toAcquireColumns({ epoch, layout, isResumed, shards }: AcquireCall): AcquireColumns {
  return {
    epoch,
    layout,
    isResumed,
    shards: shards.map(({ shard }) => shard),
    from: shards.map(({ from }) => from),
    states: shards.map(({ state }) => state),
  };
}

export function toAcquireCall({ shards, from, states, ...call }: AcquireColumns, signal: AbortSignal): AcquireCall {
  return { ...call, signal, shards: shards.map((shard, i) => ({ shard, from: from[i], state: states[i] })) };
}
