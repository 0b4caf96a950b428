/** Compares every kind of task set with a plain model, under random calls and faults in a test cluster. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import * as fc from 'fast-check';
import type { FunkNode } from '../../src/index.ts';
import { runTasks, type TaskContext, type TaskRecord, type TaskStore, taskStore } from '../../src/tasks.ts';
import { startCluster } from '../../src/testing.ts';
import { IS_SOAK, TEST_SEED } from '../budget.ts';
import { collect } from './run-log.ts';

const KEYS = ['0', '1', '2'];
const ROUNDS = IS_SOAK ? 100 : 4;

/** A task copies `edit` from the state that it has started with, so a write by a fenced run restores an old one. */
interface State {
  readonly edit: number;
  readonly saves?: number;
}

interface Expected {
  exists: boolean;
  config: number | undefined;
  edit: number;
  isPaused: boolean;
}

interface Run {
  readonly node: FunkNode;
  readonly key: string;
  readonly config: number | undefined;
  edit?: number;
}

type Store = TaskStore<number | undefined, State>;
const CALLS = ['put', 'update', 'setState', 'reset', 'delete', 'pause', 'resume'] as const;

/** Makes a call, checks its result, and applies it to the model. `id` is different for each call. */
async function apply(call: (typeof CALLS)[number], [store, other]: Store[], key: string, task: Expected, id: number) {
  assert.ok(store !== undefined && other !== undefined);
  const isStored = !task.exists || task.config !== undefined;
  const anyForm = id % 2 === 0 ? key : Number(key);
  const ifExists = async (result: Promise<unknown>, change: Partial<Expected>): Promise<void> => {
    await (task.exists ? result : assert.rejects(result, { code: 'FUNK_TASK_NOT_FOUND' }));
    if (task.exists) Object.assign(task, change);
  };
  if (call === 'put' && isStored) {
    assert.equal(await store.put(key, id * 100), true);
    Object.assign(task, { exists: true, config: id * 100 });
  } else if (call === 'update' && isStored) {
    const both = Promise.all([store, other].map((one) => one.update(key, (config = 0) => config + 1)));
    await ifExists(both, { config: (task.config ?? 0) + 2 });
  } else if (call === 'setState') await ifExists(store.setState(anyForm, { edit: id }), { edit: id });
  else if (call === 'reset') await ifExists(store.setState(anyForm, undefined), { edit: 0 });
  else if (call === 'pause') await ifExists(store.pause(anyForm), { isPaused: true });
  else if (call === 'resume') {
    assert.equal(await store.resume(anyForm), task.isPaused);
    task.isPaused = false;
  } else if (call === 'delete') {
    const deleted = await store.delete(anyForm);
    if (isStored) assert.equal(deleted, task.exists);
    Object.assign(task, { exists: !isStored, config: undefined, edit: 0 });
  }
}

/** A task of a set that is not stored exists even without a record. */
function observe(record: TaskRecord<number | undefined, State> | undefined, isStored: boolean): Expected | undefined {
  if (record === undefined && isStored) return undefined;
  return { exists: true, config: record?.config, edit: record?.state?.edit ?? 0, isPaused: record?.isPaused ?? false };
}

for (const keys of [KEYS.length, KEYS, 'stored'] as const)
  it(`agrees with the model for the keys ${JSON.stringify(keys)}`, async (t) => {
    const isStored = keys === 'stored';
    const runs = new Set<Run>();
    const task = async (node: FunkNode, { key, config, state, sleep }: TaskContext<string, number, State>) => {
      const run: Run = { node, key: String(key), config };
      runs.add(run);
      try {
        const { edit = 0 } = (await state.get()) ?? {};
        run.edit = edit;
        try {
          for (let saves = 0; ; await sleep(2 ** saves++)) await state.set({ edit, saves });
        } finally {
          await state.set({ edit });
        }
      } finally {
        runs.delete(run);
      }
    };
    const cluster = await startCluster({
      nodeOptions: { shards: 200 },
      setup: (node) => void runTasks(node, 'set', keys as 'stored', task.bind(undefined, node), { onError: () => 0 }),
    });
    t.after(() => cluster.stop());
    const model = KEYS.map((): Expected => ({ exists: !isStored, config: undefined, edit: 0, isPaused: false }));
    const step = fc.record({ call: fc.constantFrom(...CALLS), at: fc.nat(2), via: fc.nat(1), gapMs: fc.nat(4) });
    const round = fc.record({
      fault: fc.constantFrom('none', 'kill', 'partition', 'pause'),
      victimAt: fc.nat(2),
      steps: fc.array(step, { minLength: 10, maxLength: 20 }),
    });
    let id = 0;
    for (const { fault, victimAt, steps } of await fc.sample(round, { numRuns: ROUNDS, seed: TEST_SEED })) {
      const victim = cluster.nodes[victimAt] ?? assert.fail();
      const others = cluster.nodes.filter((node) => node !== victim);
      const stores = others.map((node): Store => taskStore(node, 'set'));
      // The calls begin while the cluster is still reacting.
      const faulted = fault === 'none' ? undefined : cluster[fault](victim);
      for (const { call, at, via, gapMs } of steps) {
        const expected = model[at] ?? assert.fail();
        const key = String(at);
        await apply(call, via === 0 ? stores : stores.toReversed(), key, expected, ++id);
        if (call === 'pause' && expected.exists)
          for (const run of runs) assert.ok(run.key !== key || (fault !== 'none' && run.node === victim), `call ${id}`);
        await cluster.advance(gapMs);
        const found = observe(await stores[0]?.get(key), isStored);
        assert.deepEqual(found, expected.exists ? expected : undefined, `after ${call}, call ${id}`);
      }
      await faulted;
      if (fault === 'kill') await cluster.restart(victim);
      else await (fault === 'pause' ? cluster.resume(victim) : cluster.heal());
      await cluster.advance(3_000);
      assert.deepEqual(
        [...runs].map(({ key, config, edit }) => [key, config, edit]).sort(),
        model.flatMap(({ exists, config, edit, isPaused }, at) =>
          exists && !isPaused ? [[`${at}`, config, edit]] : [],
        ),
      );
      const listed = await collect(stores[1]?.list() ?? assert.fail());
      assert.deepEqual(
        KEYS.map((key) => listed.find((record) => record.key === key)).map((record) => observe(record, isStored)),
        model.map((expected) => (expected.exists ? expected : undefined)),
      );
    }
    t.diagnostic(`${id} calls`);
  });
