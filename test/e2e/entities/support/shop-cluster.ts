/** Runs copies of `programs/shop-node.ts` on loopback. */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { SpawnedProcess } from '../../../support/spawned-process.ts';
import { IN_EVERY_THREAD } from '../../../support/thread-preload.ts';
import { until } from '../../../support/until.ts';
import type { ShopCommands, ShopSettings } from '../../programs/shop-node.ts';
import { HOSTS, PACKAGE, ShopProcesses } from '../../support/shop-processes.ts';

const PROGRAM = fileURLToPath(new URL('../../programs/shop-node.js', import.meta.url));

export class Shop extends ShopProcesses {
  readonly #postgres: string | undefined;
  readonly #requests: Map<number, (reply: { value?: unknown; error?: string }) => void> = new Map();
  #lastRequest = 0;

  constructor(postgres?: string, isSecured = false) {
    super(isSecured);
    this.#postgres = postgres;
  }

  /** Starts three voters. */
  async form(settings: Partial<ShopSettings> = {}): Promise<void> {
    await this.start('n1', settings);
    await Promise.all(['n2', 'n3'].map((id) => this.start(id, settings)));
    await this.settled();
  }

  async settled(): Promise<void> {
    await until('three voters own shards', async () => {
      const all = await Promise.all(HOSTS.map((id) => this.ask(id, 'status')));
      return all.every(({ owners, voters }) => voters === 3 && owners === HOSTS.join()) || JSON.stringify(all);
    });
  }

  /** Starts or restarts a node, and waits until it is ready. */
  async start(id: string, settings: Partial<ShopSettings> = {}): Promise<void> {
    const node = await this.optionsOf(id, settings.node);
    const all: ShopSettings = { root: PACKAGE, version: 1, postgres: this.#postgres, ...settings, node };
    const spawned = new SpawnedProcess(process.execPath, [PROGRAM, JSON.stringify(all)], {
      name: id,
      ipc: true,
      env: { ...this.env('root'), ...this.#skewClock(settings.skewMs) },
    });
    spawned.child.on('message', (reply: { id: number; value?: unknown }) => this.#requests.get(reply.id)?.(reply));
    this.processes.push(spawned);
    await this.ask(id, 'ready');
  }

  ask<Name extends keyof ShopCommands>(
    id: string,
    ...command: [Name, ...Parameters<ShopCommands[Name]>]
  ): Promise<Awaited<ReturnType<ShopCommands[Name]>>> {
    const spawned = this.process(id);
    const request = ++this.#lastRequest;
    return new Promise((resolve, reject) => {
      this.#requests.set(request, ({ value, error }) => (error ? reject(new Error(error)) : resolve(value as never)));
      void spawned.ended.then(() => reject(new Error(`${id} has ended: ${spawned.err}`)));
      spawned.child.send([request, ...command], () => undefined);
    });
  }

  /** Returns the variables that set a process's wall clock ahead. */
  #skewClock(ms: number | undefined): NodeJS.ProcessEnv {
    if (ms === undefined) return {};
    const file = join(this.directory, `skew-${ms}.cjs`);
    if (!existsSync(file))
      writeFileSync(file, `${IN_EVERY_THREAD} const { now } = Date; Date.now = () => now() + ${ms};`);
    return { NODE_OPTIONS: `--require ${JSON.stringify(file)}` };
  }
}
