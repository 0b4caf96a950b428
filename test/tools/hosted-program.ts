/**
 * Runs one of our programs repeatedly in a shared process. Tests can check each run's effects, output and exit code
 * without the second of CPU time that a new process costs. Use real processes to test signals, pipes and process exit.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';

const HOST: string = fileURLToPath(new URL('../programs/program-host.js', import.meta.url));
const RUN_TIMEOUT_MS = 60_000;

export interface Run {
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string>>;
}

export interface Ended {
  readonly code: number | null;
  readonly out: string;
  readonly err: string;
}

export class HostedProgram {
  readonly #program: string;
  readonly #environment: NodeJS.ProcessEnv;
  #host: ChildProcess | undefined;
  #last: Promise<unknown> = Promise.resolve();

  /** The host process starts on the first run, and does not keep the test process alive. */
  constructor(program: string, environment: NodeJS.ProcessEnv = process.env) {
    this.#program = program;
    this.#environment = environment;
  }

  /** Runs the program after all earlier runs have finished. */
  run(args: readonly string[], env: Readonly<Record<string, string>> = {}): Promise<Ended> {
    const ended = this.#last.then(() => this.#runNow({ args, env }));
    this.#last = ended.catch(() => undefined);
    return ended;
  }

  async #runNow(run: Run): Promise<Ended> {
    this.#host ??= fork(HOST, [this.#program], {
      env: this.#environment,
      execArgv: [],
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    });
    const host = this.#host;
    host.ref();
    host.channel?.ref();
    let timer: NodeJS.Timeout | undefined;
    try {
      return await new Promise<Ended>((resolve, reject) => {
        const fails = (what: string) => (): void =>
          reject(new Error(`${what}: ${this.#program} ${run.args.join(' ')}`));
        timer = setTimeout(fails('no end'), RUN_TIMEOUT_MS);
        host.once('message', resolve);
        host.once('exit', fails('its host process has exited'));
        host.send(run);
      });
    } catch (error) {
      // Replace the host, so that a late response is not mistaken for the result of the next run.
      this.#host = undefined;
      host.kill('SIGKILL');
      throw error;
    } finally {
      clearTimeout(timer);
      host.removeAllListeners();
      host.unref();
      host.channel?.unref();
    }
  }
}
