/** Programs that use `kv` and the recipes, with either a remote or an embedded node. */
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import type { KvCallOptions, KvClient } from '../../src/client.ts';
import type { Coordination } from '../../src/recipes.ts';
import { loadEntry } from './library.ts';
import type { LoadShape } from './load.ts';
import type { ComparedProgram, KeyOf, SendRequest } from './program.ts';

const CONTENDERS = 10;

function kvProgram(shape: LoadShape, open: (kv: KvClient, prefix: string) => SendRequest): ComparedProgram {
  return {
    ...shape,
    port: 'management',
    async open({ build, application, addresses, access, namespace, defer }) {
      if (application) return open(application.node.kv, `${namespace}/`);
      const { connectKv } = await loadEntry(build, './client');
      const kv = connectKv(addresses, access);
      defer(() => kv.close());
      return open(kv, `${namespace}/`);
    },
  };
}

function recipeProgram(
  shape: LoadShape,
  open: (shared: Coordination) => SendRequest | Promise<SendRequest>,
): ComparedProgram {
  return {
    ...shape,
    port: 'etcd',
    async open({ build, application, addresses, access, namespace, defer }) {
      const { coordination } = await loadEntry(build, './recipes');
      const shared = application
        ? coordination(application.node, { namespace })
        : coordination(addresses, { namespace, ...access });
      defer(() => shared.close());
      return await open(shared);
    },
  };
}

export function kvPut(keyOf: KeyOf, options: KvCallOptions = {}): ComparedProgram {
  return kvProgram({ perSecond: 100 }, (kv, prefix) => async (index) => {
    const key = prefix + keyOf(index);
    // The first request also opens the connection.
    await kv.put(key, `${index}`, index === 0 ? {} : options);
    assert.ok(await kv.get(key), 'a written key is missing');
  });
}

/** The requests of each burst increment the same key. */
export const compareAndSet: ComparedProgram = kvProgram(
  { perSecond: CONTENDERS, burst: CONTENDERS },
  (kv, prefix) => async (index) => {
    const key = `${prefix}${Math.ceil(index / CONTENDERS)}`;
    for (let attempt = 0; attempt < CONTENDERS; attempt += 1) {
      const current = await kv.get(key);
      const { succeeded } = await kv.compareAndSet(key, current?.text, `${Number(current?.text ?? 0) + 1}`);
      if (succeeded) return;
    }
    throw new Error('the comparison failed more often than there are other writers');
  },
);

export function transaction(keyOf: KeyOf): ComparedProgram {
  return recipeProgram(
    { perSecond: 100 },
    (shared) => (index) =>
      shared.transaction(async (tx) => {
        tx.put(`orders/${index}`, 'paid');
        tx.put(`latest/${keyOf(index)}`, `${index}`);
      }),
  );
}

export const ephemeral: ComparedProgram = recipeProgram({ perSecond: 100 }, async (shared) => {
  const progress = await shared.ephemeral('progress', '0');
  return (index) => progress.set(`${index}`);
});

export function lock(keyOf: KeyOf, shape: LoadShape): ComparedProgram {
  return recipeProgram(shape, (shared) => async (index) => {
    await using held = await shared.lock(keyOf(index));
    held.signal.throwIfAborted();
  });
}

export const counter: ComparedProgram = recipeProgram(
  { perSecond: 20, burst: 5 },
  (shared) => () => shared.counter('orders').add(),
);

export const queuePut: ComparedProgram = recipeProgram({ perSecond: 100 }, (shared) => {
  const jobs = shared.queue('jobs');
  return (index) => jobs.put(`${index}`);
});

/** A request completes when a worker has received its job. */
export const queueWork: ComparedProgram = recipeProgram({ perSecond: 40 }, (shared) => {
  const jobs = shared.queue('jobs');
  const received = new EventEmitter().setMaxListeners(0);
  jobs.work(async ({ text }) => void received.emit(text), { concurrency: 10 });
  return (index) => Promise.all([once(received, `${index}`), jobs.put(`${index}`)]);
});

/** A request completes when an observer has seen its write. */
export const observe: ComparedProgram = recipeProgram({ perSecond: 60 }, async (shared) => {
  const seen = new EventEmitter().setMaxListeners(0);
  async function follow(): Promise<void> {
    for await (const change of shared.observe('prices/')) {
      if (change.kind === 'put') seen.emit(change.entry.text);
      if (change.kind === 'list') for (const { text } of change.entries) seen.emit(text);
    }
  }
  // Closing the recipes also ends the observer, when no request is waiting.
  seen.on('error', () => undefined);
  follow().catch((error: unknown) => seen.emit('error', error));
  return (index) =>
    Promise.all([once(seen, `${index}`), shared.transaction(async (tx) => tx.put(`prices/${index}`, `${index}`))]);
});
