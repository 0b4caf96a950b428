/** Work that takes a millisecond. A slow machine fits less of it into an iteration, so upper bounds hold anywhere. */
export class SlowWork {
  total = 0;
  /** The most that was done in one iteration of the event loop. */
  longestRun = 0;
  #run = 0;

  perform(): void {
    if (this.#run === 0)
      setImmediate(() => {
        this.#run = 0;
      });
    this.#run += 1;
    this.total += 1;
    this.longestRun = Math.max(this.longestRun, this.#run);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1);
  }
}
