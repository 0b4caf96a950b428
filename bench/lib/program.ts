/**
 * Manages the processes that a benchmark starts. It timestamps their output, measures their CPU and memory usage, and
 * terminates them.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const running: Set<Program> = new Set();

/** A temporary directory that is deleted when the benchmark exits. */
export const scratch: string = mkdtempSync(join(tmpdir(), 'funknode-bench-'));
// A node that secures its cluster writes a credential to the user's configuration directory.
process.env['XDG_CONFIG_HOME'] = scratch;

// Kill all child processes, regardless of how the benchmark exits.
process.on('exit', () => {
  for (const program of running) program.signal('SIGKILL');
  rmSync(scratch, { recursive: true, force: true, maxRetries: 3 });
});
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => process.exit(1));

export async function killAll(): Promise<void> {
  const last = [...running];
  for (const program of last) program.signal('SIGKILL');
  await Promise.all(last.map((program) => program.ended));
}

export interface ResourceUsage {
  /** The CPU time used so far by all threads, in milliseconds. */
  readonly cpuMs: number;
  readonly rssMiB: number;
  /** The proportional set size, in which a page shared by n processes counts as 1/n. */
  readonly pssMiB: number;
}

export class Program {
  /** The value of `performance.now()` just before the process was started. */
  readonly startedAt: number;
  readonly pid: number;
  readonly ended: Promise<void>;
  hasEnded = false;
  #partial = '';
  readonly #child: ChildProcess;

  constructor(words: readonly string[], onLine: (line: string, at: number) => void) {
    this.startedAt = performance.now();
    this.#child = spawn(words[0] as string, words.slice(1), { stdio: ['ignore', 'pipe', 'pipe'] });
    this.pid = this.#child.pid ?? -1;
    running.add(this);
    for (const output of [this.#child.stdout, this.#child.stderr])
      output?.on('data', (bytes: Buffer) => {
        const at = performance.now();
        const lines = (this.#partial + bytes.toString()).split('\n');
        this.#partial = lines.pop() ?? '';
        for (const line of lines) onLine(line, at);
      });
    this.ended = new Promise((resolve) => {
      const onEnd = (): void => {
        this.hasEnded = true;
        running.delete(this);
        resolve();
      };
      this.#child.once('exit', onEnd);
      this.#child.once('error', onEnd);
    });
  }

  signal(name: NodeJS.Signals): void {
    if (!this.hasEnded) this.#child.kill(name);
  }

  async kill(): Promise<void> {
    this.signal('SIGKILL');
    await this.ended;
  }

  use(): ResourceUsage {
    const folder = `/proc/${this.pid}`;
    const rollup = readFileSync(`${folder}/smaps_rollup`, 'latin1');
    const kib = (name: string): number =>
      Number(new RegExp(`^${name}:\\s+(\\d+)`, 'm').exec(rollup)?.[1] ?? Number.NaN);
    return { cpuMs: readCpuMs(folder), rssMiB: kib('Rss') / 1024, pssMiB: kib('Pss') / 1024 };
  }
}

/** Reads the scheduler's nanosecond counter, because the ticks in `stat` are too coarse for mostly idle programs. */
export function readCpuMs(folder: string): number {
  const threads = readdirSync(`${folder}/task`);
  const nanoseconds = threads.map((thread) =>
    Number(readFileSync(`${folder}/task/${thread}/schedstat`, 'latin1').split(' ')[0]),
  );
  return nanoseconds.reduce((sum, value) => sum + value, 0) / 1e6;
}
