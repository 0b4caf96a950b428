/** Limits the bytes that one request reads from a queue. The store can limit only the number of keys. */

/** The total size of the values that one request reads, unless a single value is larger. */
export const BATCH_VALUE_BYTES_MAX: number = 1024 * 1024;
/** After a batch of small values, the next batch is up to this many times as long. */
const GROWTH_MAX = 16;

/** Estimates the size of the next values from the previous ones. */
export class SizeEstimate {
  /** The expected size of a value. The first batch is short, because nothing is known yet. */
  bytes: number = BATCH_VALUE_BYTES_MAX / 4;
  /** Whether the last batch had a value of the expected size. */
  isMeasured = false;

  /** The number of values to read in the next request. */
  get batchItems(): number {
    return Math.max(1, Math.floor(BATCH_VALUE_BYTES_MAX / this.bytes));
  }

  observe(sizes: readonly number[]): void {
    if (sizes.length === 0) return;
    const largest = Math.max(...sizes);
    this.bytes = Math.max(1, largest, this.bytes / GROWTH_MAX);
    this.isMeasured = this.bytes === largest;
  }

  /** Called when a request has failed, which may be because its response was too large to arrive in time. */
  assumeLarge(): void {
    this.bytes = BATCH_VALUE_BYTES_MAX;
    this.isMeasured = false;
  }
}
