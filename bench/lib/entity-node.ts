/** An application process for `bench/entities.ts`. It hosts entities, and generates load. */
import { createRequire } from 'node:module';
import { once } from '../../src/base/once.ts';
import { Entity, entities, type PostgresPool } from '../../src/entities.ts';
import { FunkNode, type NodeOptions } from '../../src/index.ts';

export type Workload = 'save' | 'write';

const [options, postgres] = JSON.parse(process.argv[2] ?? '') as [NodeOptions, string];
const NOTE = 'x'.repeat(100);
const KEYS = 1_000;

class Counter extends Entity {
  state = { count: 0, note: NOTE };
  add(): number {
    return ++this.state.count;
  }
}

const node = new FunkNode(options);
const app = entities(node, { Counter }, postgres === '' ? {} : { postgres });
await node.start();
await node.ready();

const pg = postgres === '' ? undefined : createRequire(import.meta.url)('pg');
const pool: PostgresPool | undefined = pg && new pg.Pool({ connectionString: postgres });
const UPSERT = 'INSERT INTO plain VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET value = $2';

/** Returns keys that other nodes own. Shards do not move while the load runs. */
const remoteKeys = once(() =>
  Array.from({ length: KEYS }, (_, at) => `${node.id}-${at}`).filter((key) => node.ownerOf(key) !== node.id),
);

function prepare(workload: Workload): (() => Promise<unknown>)[] {
  return remoteKeys().map((key) =>
    workload === 'save'
      ? () => app.get(Counter, key).add()
      : () => pool?.query(UPSERT, [key, NOTE]) ?? node.kv.put(key, NOTE),
  );
}

const commands = {
  /** Resolves with the number of requests per second. */
  async load(workload: Workload, clients: number, ms: number): Promise<number> {
    const requests = prepare(workload);
    const start = performance.now();
    let next = 0;
    const client = async (): Promise<void> => {
      while (performance.now() < start + ms) await requests[next++ % requests.length]?.();
    };
    await Promise.all(Array.from({ length: clients }, client));
    return (next / (performance.now() - start)) * 1_000;
  },
  async createTable(): Promise<void> {
    await pool?.query('CREATE TABLE IF NOT EXISTS plain (key text PRIMARY KEY, value text)');
  },
  /** Resolves with a saved entity's key for each node, once all three own shards and vote. */
  async keys(): Promise<Record<string, string>> {
    const keys: Record<string, string> = {};
    const hasVoters = (): boolean => node.members.filter(({ raft }) => raft === 'Voter').length === 3;
    for (let at = 0; Object.keys(keys).length < 3 || !hasVoters(); at++) {
      keys[node.ownerOf(`key-${at}`) ?? ''] = `key-${at}`;
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
    for (const key of Object.values(keys)) await app.get(Counter, key).add();
    return keys;
  },
  leader: (): string | undefined => node.leader,
  add: (key: string): Promise<number> => app.get(Counter, key).add(),
};

export type Commands = typeof commands;

process.on('message', async ([name, ...args]: [keyof Commands, ...unknown[]]) => {
  process.send?.([await Reflect.apply(commands[name], undefined, args)]);
});
process.on('disconnect', () => process.exit(0));
process.send?.([]);
