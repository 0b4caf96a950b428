/** Combines the habits and the rows into test cases for any test runner. */
import { randomUUID } from 'node:crypto';
import { FunkNode } from '../../src/index.ts';
import { ENTITIES } from './entity-rows.ts';
import { HABITS, type RemoteStore, type Runner, type Store, type Table } from './habits.ts';
import { KV } from './kv-rows.ts';
import { RECIPES } from './recipe-rows.ts';

export const TABLES: readonly Table[] = [KV, RECIPES, ENTITIES];

interface TestApi {
  test(title: string, run: () => Promise<void>): unknown;
  after(run: () => Promise<void>): unknown;
}

/**
 * Defines the cases for a store, or for an embedded node if there is none. If the environment variable `HABITS` is set,
 * only the cases whose title matches that regular expression are defined.
 */
export function defineCases(api: TestApi, runner: Runner, remote?: RemoteStore): void {
  const kind = remote?.kind ?? 'embedded';
  const filter = new RegExp(process.env['HABITS'] ?? '');
  let started: Promise<FunkNode> | undefined;
  const openStore = async (): Promise<Store> => {
    if (remote !== undefined) return remote;
    started ??= startNode();
    return { kind: 'embedded', node: await started };
  };
  api.after(async () => await (await started)?.stop());
  api.after(async () => void (await Promise.all(TABLES.map(async (table) => await table.stop?.()))));
  for (const table of TABLES.filter(({ stores }) => stores.includes(kind)))
    for (const row of table.rows)
      for (const habit of HABITS) {
        const title = `${kind} ${table.title}: ${row.methods.join(', ')}: ${habit.title}`;
        if (!habit.appliesTo(row, runner) || !filter.test(title)) continue;
        api.test(title, async () => {
          const subject = await table.open(await openStore());
          try {
            await habit.check({ row, subject, name: randomUUID(), runner });
          } finally {
            await table.close(subject);
          }
        });
      }
}

export async function startNode(): Promise<FunkNode> {
  const node = new FunkNode({ clusterName: randomUUID(), interface: '127.0.0.1', inMemory: true, bootstrap: true });
  await node.start();
  await node.ready();
  return node;
}
