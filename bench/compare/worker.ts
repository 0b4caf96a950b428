/** Starts and controls a `worker-main.ts` process. */
import { fileURLToPath } from 'node:url';
import type { Build } from '../../test/compat/build.ts';
import { SpawnedProcess } from '../../test/support/spawned-process.ts';
import { CA_FILE } from './certificates.ts';
import type { Commands } from './worker-main.ts';

const MAIN: string = fileURLToPath(new URL('worker-main.js', import.meta.url));
const COMMAND_MS = 60_000;
/** This is longer than the load waits for its requests. */
const FINISH_MS = 120_000;

type Result<Name extends keyof Commands> = Awaited<ReturnType<Commands[Name]>>;

export class Worker extends SpawnedProcess {
  constructor({ root }: Build) {
    super(process.execPath, [MAIN, root], { stdin: 'pipe', env: { ...process.env, NODE_EXTRA_CA_CERTS: CA_FILE } });
    // `call` reports a process that has exited.
    this.child.stdin?.on('error', () => undefined);
  }

  /** Calls must not overlap. A process that does not respond in time is killed. */
  async call<Name extends keyof Commands>(name: Name, ...args: Parameters<Commands[Name]>): Promise<Result<Name>> {
    this.write(`${JSON.stringify({ name, args })}\n`);
    const line = await this.nextLine(name === 'finish' ? FINISH_MS : COMMAND_MS).catch(async () => {
      const problem = this.isRunning ? 'hangs' : 'has crashed';
      await this[Symbol.asyncDispose]();
      process.stderr.write(this.err);
      throw new Error(`the process ${problem} in ${name}()`);
    });
    const { result, error } = JSON.parse(line) as { result: Result<Name>; error?: string };
    if (error !== undefined) throw new Error(`${name}() failed: ${error}`);
    return result;
  }
}
