/** Shows a progress bar with log lines above it. If the output is not a terminal, only the log lines are printed. */
import { SingleBar } from 'cli-progress';

const REDRAW_INTERVAL_MS = 100;

export class ProgressLine {
  readonly #startedAt: number = performance.now();
  readonly #bar: SingleBar;
  readonly #timer: NodeJS.Timeout;
  readonly #count: () => { readonly requests: number; readonly retries: number };

  /** `count` is called for each redraw. */
  constructor(durationMs: number, count: () => { readonly requests: number; readonly retries: number }) {
    this.#count = count;
    const format = '  [{bar}] {requests} requests, {retries} retried';
    this.#bar = new SingleBar({ format, clearOnComplete: true, hideCursor: true, barsize: 40 });
    this.#bar.start(durationMs, 0, count());
    this.#timer = setInterval(() => this.#draw(), REDRAW_INTERVAL_MS);
  }

  say(line: string): void {
    const at = ((performance.now() - this.#startedAt) / 1_000).toFixed(1).padStart(5);
    // On a terminal, the escape sequence clears the rest of the line.
    const text = `${at} s  ${line}`;
    process.stdout.write(process.stdout.isTTY ? `\r${text}\u001B[K\n` : `${text}\n`);
    this.#draw();
  }

  end(): void {
    clearInterval(this.#timer);
    this.#bar.stop();
  }

  #draw(): void {
    this.#bar.update(performance.now() - this.#startedAt, this.#count());
  }
}
