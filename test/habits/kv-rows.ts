/** The rows for `node.kv` and `connectKv`. */
import assert from 'node:assert/strict';
import { connectKv } from '../../src/client.ts';
import type { OrderedWrites, Table } from './habits.ts';

type Kv = ReturnType<typeof connectKv>;

interface Written {
  readonly revision: number;
}

/** Orders the writes by the revisions that the store has given them. */
function byRevision(write: (value: string, index: number) => Promise<Written>): OrderedWrites {
  return {
    write,
    applied: (results) =>
      [...(results as Written[]).entries()].sort(([, a], [, b]) => a.revision - b.revision).map(([at]) => `${at}`),
  };
}

export const KV: Table<Kv> = {
  title: 'kv',
  api: 'src/api/kv/kv-client',
  stores: ['embedded', 'remote'],
  open: (store) => (store.kind === 'embedded' ? store.node.kv : connectKv(store.management)),
  close: (kv) => kv.close(),
  rows: [
    {
      methods: ['KvClient.put', 'KvClient.close'],
      use: (kv, key, options) => kv.put(key, new TextEncoder().encode('value'), options),
      order: (kv, key) => byRevision((value) => kv.put(key, value)),
    },
    {
      methods: ['KvClient.get'],
      use: async (kv, key, options) => assert.equal(await kv.get(key, { ...options, consistency: 'stale' }), undefined),
    },
    {
      methods: ['KvClient.range'],
      use: async (kv, prefix, options) => assert.equal((await kv.range({ prefix }, options)).count, 0),
    },
    {
      methods: ['KvClient.delete'],
      use: (kv, key, options) => kv.delete(key, options),
      order: (kv, prefix) =>
        byRevision((value, index) => (index % 2 === 0 ? kv.put(`${prefix}/a`, value) : kv.delete({ prefix }))),
    },
    {
      methods: ['KvClient.compareAndSet'],
      use: async (kv, key, options, index) => {
        assert.ok((await kv.compareAndSet(key + index, undefined, 'old', options)).succeeded);
        assert.ok((await kv.compareAndSet(key + index, (await kv.get(key + index))?.value, 'new', options)).succeeded);
      },
      order: (kv, key) => {
        const values: string[] = [];
        return byRevision(async (value, index) => {
          values.push(value);
          const result = await kv.compareAndSet(key, values[index - 1], value);
          assert.ok(result.succeeded, `write ${index} did not find the previous value`);
          return result;
        });
      },
    },
    {
      methods: ['KvClient.txn'],
      use: (kv, key, options) => kv.txn([], [{ kind: 'put', key, value: 'value' }], [], options),
      order: (kv, key) => byRevision((value) => kv.txn([], [{ kind: 'put', key, value }])),
    },
    {
      methods: ['KvClient.mutate'],
      use: (kv, key, options) => kv.mutate({ kind: 'put', key, value: 'value' }, options),
      order: (kv, key) => byRevision((value) => kv.mutate({ kind: 'put', key, value })),
    },
  ],
};
