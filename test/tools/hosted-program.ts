/**
 * Runs one of our programs repeatedly in a shared process. Tests can check each run's effects, output and exit code
 * without the second of CPU time that a new process costs. Use real processes to test signals, pipes and process exit.
 */
import type { Socket } from 'node:net';
import { fileURLToPath } from 'node:url';
import { formatCommand } from '../support/process-log.ts';
import { SpawnedProcess } from '../support/spawned-process.ts';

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
  readonly #wrap: readonly string[];
  #host: SpawnedProcess | undefined;
  #last: Promise<unknown> = Promise.resolve();

  /** The host process starts on the first run, and does not keep the test process alive. `wrap` is a command prefix. */
  constructor(program: string, environment: NodeJS.ProcessEnv = process.env, wrap: readonly string[] = []) {
    this.#wrap = wrap;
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
    const [executable = '', ...args] = [...this.#wrap, process.execPath, HOST, this.#program];
    this.#host ??= new SpawnedProcess(executable, args, {
      env: this.#environment,
      ipc: true,
      showsErrors: true,
    });
    const host = this.#host;
    const { child } = host;
    const command = formatCommand([this.#program, ...run.args]);
    const handles = [child, child.channel, child.stdout as Socket, child.stderr as Socket];
    for (const handle of handles) handle?.ref();
    host.appendToLog(`$ ${command}\n`);
    let timer: NodeJS.Timeout | undefined;
    try {
      const ended = await new Promise<Ended>((resolve, reject) => {
        const fails = (what: string) => (): void => reject(new Error(`${what}: ${command}`));
        timer = setTimeout(fails('no end'), RUN_TIMEOUT_MS);
        child.once('message', resolve);
        child.once('exit', fails('its host process has exited'));
        child.send(run);
      });
      host.appendToLog(`${ended.out}${ended.err}[ended with ${ended.code}]\n`);
      return ended;
    } catch (error) {
      // Replace the host, so that a late response is not mistaken for the result of the next run.
      this.#host = undefined;
      host.kill();
      throw error;
    } finally {
      clearTimeout(timer);
      child.removeAllListeners('message').removeAllListeners('exit');
      for (const handle of handles) handle?.unref();
    }
  }
}
