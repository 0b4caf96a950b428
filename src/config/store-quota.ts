/** Derives the store's quota from the options and from the memory that the process may use. */
import type { ClusterConfig } from '../core/cluster/config.ts';
import { KV_BYTES_MAX, KV_LARGE_BYTES_MAX } from '../wire/kv/limits.ts';

const MIB: number = 1024 * 1024;
/** The memory that a busy node needs apart from its keys: the runtime, the log, requests and 32 MiB of history. */
const BASE_BYTES: number = 256 * MIB;
/** The memory for each byte of the quota. */
const MEMORY_PER_BYTE = 1.5;
const CAPACITY_MIN: number = 16 * MIB;

/** Returns the largest quota that fits in `memoryBytes`, in whole MiB. */
function capacityOf(memoryBytes: number): number {
  return Math.max(CAPACITY_MIN, Math.floor((memoryBytes - BASE_BYTES) / MEMORY_PER_BYTE / MIB) * MIB);
}

/** `option` is the value of `--quota-backend-bytes`. If it is set, it overrides the memory limit. */
export function storeQuota(option: number, memoryBytes: number): Pick<ClusterConfig, 'quotaBytes' | 'capacityBytes'> {
  if (option > 0) return { quotaBytes: option, capacityBytes: undefined };
  const capacity = capacityOf(memoryBytes);
  return {
    quotaBytes: Math.min(capacity, KV_BYTES_MAX),
    capacityBytes: capacity < KV_LARGE_BYTES_MAX ? capacity : undefined,
  };
}

export function quotaWarning(option: number, memoryBytes: number): string | undefined {
  const quota = Math.min(option, KV_LARGE_BYTES_MAX);
  if (quota > capacityOf(memoryBytes))
    return (
      `a store that fills its quota of ${quota} bytes needs ${Math.ceil((quota * MEMORY_PER_BYTE + BASE_BYTES) / MIB)} ` +
      `MiB of memory, but this process is limited to ${Math.floor(memoryBytes / MIB)} MiB: lower or remove ` +
      '--quota-backend-bytes, or raise the memory limit'
    );
  if (option === quota) return undefined;
  return `the quota for keys and values is ${option} bytes, but the store holds at most ${KV_LARGE_BYTES_MAX}`;
}
