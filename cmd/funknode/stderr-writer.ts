/** Writes the log to stderr without blocking, so that a stalled reader or a full disk cannot freeze the node. */
import { constants, fstatSync, openSync, writeSync } from 'node:fs';
import { isatty } from 'node:tty';

const STDERR = 2;
/** Beyond this backlog, its older half is dropped. The newest lines are kept because they explain a crash. */
const BACKLOG_BYTES_MAX = 4 * 1024 * 1024;
const RETRY_MS_MIN = 5;
const RETRY_MS_MAX = 500;
/** An exiting process waits this long for the reader to take the backlog, and as long again for its last lines. */
const EXIT_WAIT_MS = 1_000;
const LAST_LINES_BYTES = 4_096;

export class StderrWriter {
  readonly #fd: number = openNonBlocking();
  readonly #onDropped: (count: number) => void;
  /** The first line may have been written in part, so it is never dropped. */
  readonly #backlog: Buffer[] = [];
  #bytes = 0;
  #dropped = 0;
  #retryMs: number = RETRY_MS_MIN;
  #timer: NodeJS.Timeout | undefined;

  /** `onDropped` is called when stderr accepts lines again after some were dropped. */
  constructor(onDropped: (count: number) => void) {
    this.#onDropped = onDropped;
    process.on('exit', () => this.#finish());
  }

  write(line: string): void {
    const bytes = Buffer.from(line);
    this.#backlog.push(bytes);
    this.#bytes += bytes.length;
    if (this.#bytes > BACKLOG_BYTES_MAX) this.#dropOldest(BACKLOG_BYTES_MAX / 2);
    if (this.#timer === undefined) this.#flush();
  }

  /** Writes as much as stderr accepts. Returns true if the rest is waiting for a slow reader. */
  #flush(): boolean {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    try {
      for (let line = this.#backlog[0]; line !== undefined; line = this.#backlog[0]) {
        const count = writeSync(this.#fd, line);
        this.#bytes -= count;
        this.#retryMs = RETRY_MS_MIN;
        if (count < line.length) this.#backlog[0] = line.subarray(count);
        else this.#backlog.shift();
      }
    } catch (error) {
      this.#timer = setTimeout(() => this.#flush(), this.#retryMs).unref();
      this.#retryMs = Math.min(2 * this.#retryMs, RETRY_MS_MAX);
      return (error as NodeJS.ErrnoException).code === 'EAGAIN';
    }
    const dropped = this.#dropped;
    this.#dropped = 0;
    if (dropped > 0) this.#onDropped(dropped);
    return this.#backlog.length > 0;
  }

  #dropOldest(keptBytes: number): void {
    let count = 0;
    for (const line of this.#backlog.slice(1, -1)) {
      if (this.#bytes <= keptBytes) break;
      this.#bytes -= line.length;
      count += 1;
    }
    this.#backlog.splice(1, count);
    this.#dropped += count;
  }

  #finish(): void {
    this.#awaitReader();
    this.#dropOldest(LAST_LINES_BYTES);
    this.#awaitReader();
  }

  #awaitReader(): void {
    const until = performance.now() + EXIT_WAIT_MS;
    while (this.#flush() && performance.now() < until)
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, RETRY_MS_MIN);
  }
}

/**
 * Node.js makes writes to a terminal blocking, and any process that shares a pipe can do the same to it. On Linux, both
 * can be opened again with flags of their own.
 */
function openNonBlocking(): number {
  try {
    if (process.platform === 'linux' && (isatty(STDERR) || fstatSync(STDERR).isFIFO()))
      return openSync(`/proc/self/fd/${STDERR}`, constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY);
  } catch {
    // There is no /proc, or stderr belongs to another user.
  }
  // Creating `process.stderr` makes a pipe or a socket non-blocking, except on Windows.
  return process.stderr.fd;
}
