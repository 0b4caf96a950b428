/** A child process that runs seeds for parallel.ts, one at a time. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { extname } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { SeedJob, SeedReport, SeedWorker } from './parallel.ts';

const PROGRAM: string = fileURLToPath(new URL(`./seed-worker${extname(import.meta.filename)}`, import.meta.url));
/** `--max-semi-space-size` is deliberately not set. See testing.md 10. */
const NODE_FLAGS: string[] = ['--enable-source-maps'];

export class SeedProcess implements SeedWorker {
  readonly #child: ChildProcess;
  readonly #ready: Promise<void>;
  /** Is aborted, with a description as the reason, when the process has exited or failed. */
  readonly #ended: AbortController = new AbortController();

  constructor(hasMarks: boolean) {
    const child = fork(PROGRAM, hasMarks ? ['--marks'] : [], { serialization: 'advanced', execArgv: NODE_FLAGS });
    this.#child = child;
    this.#ready = new Promise((resolve) => {
      child.once('message', () => resolve());
      this.#ended.signal.addEventListener('abort', () => resolve());
    });
    child.on('error', ({ message }) => this.#ended.abort(`failed (${message})`));
    child.on('exit', (code, signal) => this.#ended.abort(`exited with ${code ?? signal}`));
  }

  async run(job: SeedJob): Promise<SeedReport> {
    const { signal } = this.#ended;
    await this.#ready;
    try {
      const response = once(this.#child, 'message', { signal });
      if (!signal.aborted) this.#child.send(job);
      return (await response)[0] as SeedReport;
    } catch (cause) {
      throw new Error(`a worker ${String(signal.reason)} while running seed ${job.seed}`, { cause });
    }
  }

  stop(): void {
    this.#child.kill();
  }
}
