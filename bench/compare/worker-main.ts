/** A process that runs one program at a time, and optionally the application. The argument is the build's directory. */
import assert from 'node:assert/strict';
import { createInterface } from 'node:readline';
import type { NodeOptions } from '../../src/index.ts';
import { openBuild } from '../../test/compat/build.ts';
import { type Application, startApplication } from './application.ts';
import { programNamed } from './cases.ts';
import { errorKind, Load, type LoadResult, type LoadShape } from './load.ts';
import type { SendRequest, Target } from './program.ts';

const WARM_UP = { requests: 20, ms: 300 };
const build = openBuild(process.argv[2] ?? '');

/** Sends requests one at a time, so that clients and routers have connected before the load starts. */
async function warmUp(request: SendRequest): Promise<void> {
  await request(0);
  const endsAt = performance.now() + WARM_UP.ms;
  for (let sent = 1; sent < WARM_UP.requests && performance.now() < endsAt; sent += 1) await request(-sent);
}

export class Commands {
  readonly #closers: (() => unknown)[] = [];
  #application: Application | undefined;
  #program: { readonly shape: LoadShape; readonly request: SendRequest } | undefined;
  #load: Load | undefined;

  /** Resolves with the node's addresses by endpoint name. */
  async startApplication(options: NodeOptions): Promise<Record<string, string>> {
    this.#application = await startApplication(build, options);
    return this.#application.addresses;
  }

  async stopApplication(): Promise<void> {
    await this.#application?.stop();
  }

  /** Opens the program's clients. */
  async open(name: string, target: Target): Promise<void> {
    const program = programNamed(name);
    const defer = (close: () => unknown): unknown => this.#closers.unshift(close);
    const request = await program.open({ ...target, build, application: this.#application, defer });
    if (program.durationMs === undefined) await warmUp(request);
    this.#program = { shape: program, request };
  }

  async start(rateShare: number, warmUpMs: number): Promise<void> {
    assert.ok(this.#program);
    const { shape, request } = this.#program;
    this.#load = new Load({ ...shape, perSecond: shape.perSecond * rateShare }, warmUpMs, request);
  }

  async finish(): Promise<LoadResult> {
    assert.ok(this.#load);
    return await this.#load.finish();
  }

  async close(): Promise<void> {
    for (const close of this.#closers.splice(0)) await close();
  }
}

const commands = new Commands();
const reply = (message: object): unknown => process.stdout.write(`${JSON.stringify(message)}\n`);
createInterface(process.stdin)
  .on('close', () => process.exit())
  .on('line', (line) => {
    const { name, args } = JSON.parse(line) as { name: keyof Commands; args: unknown[] };
    (Reflect.apply(commands[name], commands, args) as Promise<unknown>).then(
      (result) => reply({ result }),
      (error: unknown) => reply({ error: errorKind(error) }),
    );
  });
