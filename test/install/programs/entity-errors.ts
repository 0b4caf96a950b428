/** Causes the uncaught error that its argument names, and waits until it is contained. */
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

const load = createRequire(import.meta.url);
const { FunkNode } = load('funknode') as typeof import('../../../src/index.ts');
const { Entity, entities } = load('funknode/entities') as typeof import('../../../src/entities.ts');

const database = createServer((socket) => socket.pipe(socket)).listen(0, '127.0.0.1');
await once(database, 'listening');
let connection: Socket | undefined;

/** Like a pool, it connects for its first caller, and then serves all callers on that connection. */
function query(callback: () => unknown): void {
  connection ??= connect((database.address() as AddressInfo).port, '127.0.0.1');
  connection.once('data', callback).write('query');
}

function fail(): never {
  throw new Error('planned failure');
}

class Cart extends Entity {
  async open(holdMs: number): Promise<void> {
    await new Promise<void>((resolve) => query(resolve));
    await sleep(holdMs);
  }
  fail(): void {
    fail();
  }
  failLater(): void {
    void sleep(0).then(fail);
  }
  lateMember(): void {
    void sleep(0).then(() => this.destroy());
  }
  forgottenHelper(): void {
    void this.#callOther();
  }
  lateCall(): void {
    const other = this.entities.get(Cart, 'other');
    setTimeout(() => void other.fail());
  }
  async abortListener(): Promise<void> {
    this.signal.addEventListener('abort', () => void sleep(0).then(fail));
    await once(this.signal, 'abort');
  }
  async abortedSleep(): Promise<void> {
    void sleep(60_000, undefined, { signal: this.signal });
    await once(this.signal, 'abort');
  }
  async #callOther(): Promise<void> {
    await this.entities.get(Cart, 'other').fail();
  }
}

const node = new FunkNode({ bootstrap: true, inMemory: true, interface: '127.0.0.1', shards: 8 });
await node.start();
await node.ready();
let onContained = (): void => undefined;
const contained = (): Promise<void> =>
  new Promise((resolve) => {
    onContained = resolve;
  });
const [, , task, handler] = process.argv;
const onError = (error: unknown, operation: string): void => {
  if (task !== 'own') console.log(`${operation}: ${error}`);
  onContained();
};
const app = entities(node, { Cart }, task === 'many' ? {} : { onError });
if (handler === 'exit')
  process.on('uncaughtException', (error) => {
    console.error(error);
    process.exit(1);
  });

if (task === 'own') {
  await app.get(Cart, 'a').open(0);
  for (const method of ['lateMember', 'forgottenHelper', 'lateCall', 'abortListener', 'abortedSleep'] as const) {
    await Promise.allSettled([contained(), app.get(Cart, 'a', { timeoutMs: 1_000 })[method]()]);
    console.log(method);
  }
} else if (task === 'many') {
  for (let count = 0; count < 20; count++) await app.get(Cart, 'a').failLater();
  await sleep(10);
} else {
  const opening = app.get(Cart, 'a').open(task?.startsWith('during') ? 9_000 : 0);
  while (!connection?.bytesRead) await sleep(10);
  if (!task?.startsWith('during')) await opening;
  const callbacks: Record<string, () => unknown> = {
    rejection: async () => fail(),
    call: () => app.get(Cart, 'a').fail(),
    'during-call': async () => await app.get(Cart, 'b').fail(),
  };
  query(callbacks[task ?? ''] ?? fail);
  await contained();
}
process.exit(0);
