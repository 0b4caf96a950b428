/**
 * The rows for entities. Calls are local on the embedded node and on a node that keeps its log in etcd. Remote calls go
 * from a non-member to an owner over TCP. That owner is in this process too, so that it can reach the callbacks.
 */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { isDeepStrictEqual, types } from 'node:util';
import { type Entities, Entity, entities } from '../../src/entities.ts';
import { type Endpoint, FunkNode, formatEndpoint, type NodeOptions } from '../../src/index.ts';
import type { Row, Store, Table } from './habits.ts';

/** The nodes that the cases share, unless the store is embedded. The first one makes the calls. */
const NODES: FunkNode[] = [];
const CALLBACKS: Map<string, () => unknown> = new Map();

class Probe extends Entity {
  state = { count: 0, date: new Date(0), rings: 0 };

  add(_padding?: string): number {
    return ++this.state.count;
  }
  addTo(key: string, paddings: readonly string[]): Promise<number[]> {
    const other = this.entities.get(Probe, key, { signal: this.signal });
    return Promise.all(paddings.map((padding) => other.add(padding)));
  }
  save(date: Date): Date[] {
    this.state.date = new Date(date);
    return [date, this.state.date];
  }
  fail(): void {
    readFileSync('');
  }
  run(id: string): unknown {
    return CALLBACKS.get(id)?.();
  }
  runOn(key: string, id: string): Promise<unknown> {
    return this.entities.get(Probe, key).run(id);
  }
  arm(): number {
    this.setAlarm(new Date(this.now));
    return this.state.rings;
  }
  onAlarm(): void {
    this.state.rings += 1;
  }
  ringsAfter(seen: number): number {
    this.waitFor(this.state.rings > seen);
    return this.state.rings;
  }
  remove(): void {
    this.destroy();
  }
}

/** Each hook calls the callback that is registered for it and the entity's key. */
class Hooked extends Probe {
  onActivate(): unknown {
    return this.run(`onActivate ${this.key}`);
  }
  override onAlarm(): unknown {
    return this.run(`onAlarm ${this.key}`);
  }
  onDeactivate(): unknown {
    return this.run(`onDeactivate ${this.key}`);
  }
}

async function withCallback(id: string, callback: () => unknown, call: (id: string) => unknown): Promise<unknown> {
  CALLBACKS.set(id, callback);
  try {
    return await call(id);
  } finally {
    CALLBACKS.delete(id);
  }
}

function callHook(hook: string, trigger: 'add' | 'arm' | 'remove'): NonNullable<Row<Entities>['call']> {
  return (app, name, callback, index) => {
    let onCalled: () => void;
    const called = new Promise<void>((resolve) => {
      onCalled = resolve;
    });
    const notify = (): unknown => {
      onCalled();
      return callback();
    };
    const key = `${name}-${index}`;
    return withCallback(`${hook} ${key}`, notify, () => Promise.all([app.get(Hooked, key)[trigger](), called]));
  };
}

/** A thrown value that is not an error arrives as the cause of one, whose stack says if it could not be copied. */
function isSame(received: unknown, original: unknown): boolean {
  if (!types.isNativeError(received)) return isDeepStrictEqual(received, original);
  if (types.isNativeError(original))
    return isDeepStrictEqual(received, original) && isDeepStrictEqual(received.cause, original.cause);
  return 'cause' in received
    ? isDeepStrictEqual(received.cause, original)
    : /copied: .*cause/.test(`${received.stack}`);
}

const COPIES = { preserves: ['returned', 'thrown'], refusal: /cannot be saved or sent/, isSame } as const;

function byCount(counts: readonly unknown[]): string[] {
  return counts.map((_, at) => `${counts.indexOf(at + 1)}`);
}

function attach(node: FunkNode): Entities {
  return entities(node, { Probe, Hooked }, { onError: () => undefined });
}

async function start(options: NodeOptions): Promise<FunkNode> {
  const node = new FunkNode({ clusterName: 'entity-habits', interface: '127.0.0.1', ...options });
  attach(node);
  NODES.unshift(node);
  await node.start();
  return node;
}

async function callingNode(store: Store): Promise<FunkNode> {
  if (store.kind === 'embedded') return store.node;
  if (NODES[0] !== undefined) return NODES[0];
  if (store.kind === 'etcd') return await start({ etcdEndpoints: store.client });
  const owner = await start({ inMemory: true, bootstrap: true });
  return await start({ role: 'non-member', join: formatEndpoint(owner.view().endpoints.get('ep.serf') as Endpoint) });
}

export const ENTITIES: Table<Entities> = {
  title: 'entities',
  api: 'src/entities',
  implementedByUsers: ['PostgresPool'],
  stores: ['embedded', 'remote', 'etcd'],
  open: async (store) => attach(await callingNode(store)),
  close: (app) => app.close(),
  stop: async () => {
    for (const node of NODES) await node.stop();
  },
  rows: [
    {
      methods: ['Entities.get', 'Entities.stats', 'Entities.close'],
      use: async (app, key, options) => {
        assert.equal(await app.get(Probe, key, options).ringsAfter(-1), 0);
        await assert.rejects(app.get(Probe, key, options).fail(), { code: 'ENOENT', syscall: 'open' });
        assert.ok(app.stats().calls > 0);
      },
      order: (app, key) => ({ write: (value) => app.get(Probe, key).add(value), applied: byCount }),
      call: async (app, key, callback) => {
        // Calls that wait for the node's admission are not sent from their callers' contexts.
        await app.get(Probe, `${key}-other`).ringsAfter(-1);
        return await withCallback(randomUUID(), callback, app.get(Probe, key).run);
      },
      ...COPIES,
    },
    {
      methods: ['Entity.entities', 'Entity.signal'],
      use: async (app, key, options, index) => {
        const paddings = Array.from({ length: index === 0 ? 12 : 2 }, (_, at) =>
          ' '.repeat(index + at === 0 ? 100_000 : at),
        );
        const [first = 0, ...rest] = await app.get(Probe, key, options).addTo(`${key}-inner`, paddings);
        assert.ok(rest.every((count, at) => count === first + at + 1));
      },
      call: (app, key, callback, index) =>
        withCallback(randomUUID(), callback, (id) => app.get(Probe, `${key}-${index}`).runOn(key, id)),
      ...COPIES,
    },
    {
      methods: ['Entity.setAlarm', 'Entity.waitFor', 'Entity.onAlarm'],
      use: async (app, key, options) => {
        const probe = app.get(Probe, key, options);
        const seen = await probe.arm();
        assert.ok((await probe.ringsAfter(seen)) > seen);
      },
      call: callHook('onAlarm', 'arm'),
    },
    {
      methods: ['Entities.delete', 'Entity.destroy', 'Entity.onDeactivate'],
      use: async (app, key, options) => {
        const probe = app.get(Probe, key, options);
        const calls = [probe.add(), app.delete(Probe, key), probe.add(), probe.remove()];
        assert.deepEqual(await Promise.all([...calls, app.delete(Probe, key)]), [1, true, 1, undefined, false]);
      },
      call: callHook('onDeactivate', 'remove'),
    },
    {
      methods: ['Entities.inspect', 'Entities.list', 'Entities.failingAlarms', 'Entity.onActivate'],
      use: async (app, key, options) => {
        assert.deepEqual((await app.get(Probe, key, options).save(new Date(5))).map(Number), [5, 5]);
        assert.equal(Number(((await app.inspect(Probe, key))?.state as Probe['state'] | undefined)?.date), 5);
        assert.equal((await app.list(Probe, { after: key.slice(0, -1), limit: 1 }))[0]?.key, key);
        assert.ok((await app.failingAlarms()).every((info) => info.key !== key));
      },
      call: callHook('onActivate', 'add'),
      preserves: ['thrown'],
      isSame,
    },
    {
      methods: ['Entities.whenAvailable'],
      use: (app, _key, options) => app.whenAvailable(Probe, 'add', options),
    },
  ],
};
