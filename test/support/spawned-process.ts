/** Starts a process for a test, collects and saves its output, waits for it, and kills it. */
import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process';
import { constants } from 'node:os';
import { basename } from 'node:path';
import { openProcessLog, type ProcessLog } from './process-log.ts';

const DEFAULT_TIMEOUT_MS = 180_000;
/** The amount of output that a timeout error quotes. */
const QUOTED_LENGTH = 6_000;

export interface ProcessOptions extends Pick<SpawnOptions, 'cwd' | 'env' | 'uid' | 'gid' | 'detached'> {
  /** The name in error messages and in the name of the log file. The default is the name of the program or script. */
  readonly name?: string;
  readonly stdin?: 'ignore' | 'pipe';
  /** Opens an IPC channel, as `fork` does. */
  readonly ipc?: boolean;
  /** Also copies stderr to the test's stderr. */
  readonly showsErrors?: boolean;
  /**
   * By default, a process has ended once its output is closed, which also waits for any descendants that share it. With
   * `exit`, it has ended as soon as it exits.
   */
  readonly endsOn?: 'close' | 'exit';
}

export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

type Stream = 'out' | 'err';

const running: Set<SpawnedProcess> = new Set();
process.on('exit', () => {
  for (const each of running) each.kill();
});
// The runner aborts a file with SIGTERM. These signals would otherwise end the process without an `exit` event.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
  process.once(signal, () => process.exit(128 + constants.signals[signal]));

/** A child process. It is killed when it is disposed of, or at the latest when the test process exits. */
export class SpawnedProcess implements AsyncDisposable {
  readonly name: string;
  readonly child: ChildProcess;
  /** Never rejects. If the program could not be started, the reason is in `err`. */
  readonly ended: Promise<Exit>;
  readonly appendToLog: ProcessLog;
  out = '';
  err = '';
  /** The text of stdout and stderr, in the order in which it arrived. */
  output = '';
  readonly #isGroupLeader: boolean;
  readonly #partialLines: Record<Stream, string> = { out: '', err: '' };
  readonly #lineListeners: ((line: string, stream: Stream) => void)[] = [];
  readonly #waiters: Set<() => void> = new Set();
  #nextLineAt = 0;
  #exit: Exit | undefined;

  constructor(command: string, args: readonly string[], options: ProcessOptions = {}) {
    const { name, stdin = 'ignore', ipc = false, showsErrors = false, endsOn = 'close', ...spawnOptions } = options;
    this.name = name ?? basename(command === process.execPath ? (args[0] ?? command) : command, '.js');
    this.#isGroupLeader = options.detached === true;
    this.appendToLog = openProcessLog(this.name, [command, ...args]);
    this.child = spawn(command, args, {
      ...spawnOptions,
      stdio: ipc ? [stdin, 'pipe', 'pipe', 'ipc'] : [stdin, 'pipe', 'pipe'],
    });
    running.add(this);
    this.child.stdout?.setEncoding('utf8').on('data', (text: string) => this.#collect('out', text));
    this.child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      if (showsErrors) process.stderr.write(text);
      this.#collect('err', text);
    });
    this.ended = new Promise((resolve) => {
      const end = (code: number | null, signal: NodeJS.Signals | null): void => {
        if (!running.delete(this)) return;
        this.#exit = { code, signal };
        this.appendToLog(`[ended with ${code ?? signal} at ${new Date().toISOString()}]\n`);
        this.#wakeWaiters();
        resolve(this.#exit);
      };
      this.child.once(endsOn, end);
      this.child.on('error', (error) => {
        if (this.child.pid !== undefined) throw error;
        this.#collect('err', `could not be started: ${error.message}\n`);
        end(null, null);
      });
    });
  }

  get pid(): number {
    if (this.child.pid === undefined) throw new Error(`${this.name} could not be started`);
    return this.child.pid;
  }

  /** How the process ended, or undefined while it is running. */
  get exit(): Exit | undefined {
    return this.#exit;
  }

  get isRunning(): boolean {
    return this.#exit === undefined;
  }

  /** Calls `listener` with each complete line from now on. */
  onLine(listener: (line: string, stream: Stream) => void): void {
    this.#lineListeners.push(listener);
  }

  /** Writes to stdin, which must be a pipe. */
  write(text: string): void {
    if (this.child.stdin === null) throw new Error(`${this.name} was started without stdin: 'pipe'`);
    this.child.stdin.write(text);
  }

  /**
   * Calls `find` now and after all further output, and resolves with its first result other than undefined. Rejects if
   * the process ends or the timeout expires first.
   */
  async waitUntil<T>(what: string, find: () => T | undefined, timeoutMs: number = DEFAULT_TIMEOUT_MS): Promise<T> {
    const deadline = performance.now() + timeoutMs;
    for (;;) {
      const found = find();
      if (found !== undefined) return found;
      if (!this.isRunning) throw new Error(`${this.name} ended before "${what}":\n${this.output}`);
      const leftMs = deadline - performance.now();
      if (leftMs <= 0)
        throw new Error(`${this.name}: no "${what}" within ${timeoutMs} ms:\n${this.output.slice(-QUOTED_LENGTH)}`);
      await this.#nextChange(leftMs);
    }
  }

  /** Resolves with the first line of stdout that this method has not returned yet. */
  nextLine(timeoutMs?: number): Promise<string> {
    const takeLine = (): string | undefined => {
      const end = this.out.indexOf('\n', this.#nextLineAt);
      if (end < 0) return undefined;
      const line = this.out.slice(this.#nextLineAt, end);
      this.#nextLineAt = end + 1;
      return line;
    };
    return this.waitUntil('next line', takeLine, timeoutMs);
  }

  /** Resolves with the exit code, which is null after a signal. Rejects if the process does not end in time. */
  async exitCode(timeoutMs?: number): Promise<number | null> {
    return (await this.waitUntil('exit', () => this.#exit, timeoutMs)).code;
  }

  /** Waits for the process to end, and kills it if that takes longer than `timeoutMs`. */
  async endedOrKilled(timeoutMs: number = DEFAULT_TIMEOUT_MS): Promise<Exit> {
    const timer = setTimeout(() => this.kill(), timeoutMs);
    return await this.ended.finally(() => clearTimeout(timer));
  }

  /** Does nothing if the process has exited. */
  signal(name: NodeJS.Signals): void {
    if (this.child.pid !== undefined) this.child.kill(name);
  }

  /** Signals every process in the group of a `detached` process, as a terminal does. */
  signalGroup(name: NodeJS.Signals): void {
    process.kill(-this.pid, name);
  }

  /** Sends SIGKILL to the process, or to its whole group if it is `detached`. */
  kill(): void {
    if (!this.#isGroupLeader) return this.signal('SIGKILL');
    try {
      if (this.isRunning) this.signalGroup('SIGKILL');
    } catch {
      // The last process of the group has just exited.
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.kill();
    await this.ended;
  }

  #collect(stream: Stream, text: string): void {
    this.appendToLog(text);
    this[stream] += text;
    this.output += text;
    const lines = text.split('\n');
    lines[0] = this.#partialLines[stream] + lines[0];
    this.#partialLines[stream] = lines.pop() ?? '';
    for (const line of lines) for (const listener of this.#lineListeners) listener(line, stream);
    this.#wakeWaiters();
  }

  #nextChange(timeoutMs: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        clearTimeout(timer);
        this.#waiters.delete(wake);
        resolve();
      };
      const timer = setTimeout(wake, timeoutMs);
      this.#waiters.add(wake);
    });
  }

  #wakeWaiters(): void {
    for (const wake of this.#waiters) wake();
  }
}
