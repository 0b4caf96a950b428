/** Takes an indexer and a monitor through a kill, a pause, a rolling deployment and a full restart, under edits. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { importEntry } from '../../compat/build.ts';
import { freePort } from '../../support/ports.ts';
import { until } from '../../support/until.ts';
import type { Check, CheckState, Step } from '../programs/stored-tasks.ts';
import { testRandom } from '../support/test-random.ts';
import { BUILD, TaskDeployment } from './support/task-deployment.ts';

const { connectKv, secretCredentials } = await importEntry<typeof import('../../../src/client.ts')>(BUILD, './client');
const { taskStore } = await importEntry<typeof import('../../../src/tasks.ts')>(BUILD, './tasks');

const NODES = [0, 1, 2];
const SECRET = 'c2hvcC1zZWNyZXQtZm9yLXRoZS10YXNrLXRlc3RzLTE=';
const DAY_MS = 86_400_000;
const now = (): number => Number(process.hrtime.bigint()) / 1e6;

/** Checks the printed steps. It knows nothing about leases, tokens or claims. */
function judge(
  steps: readonly Step[],
  deletedAt: ReadonlyMap<string, number>,
  mayRepeat: (at: number) => boolean,
): void {
  const delivered = new Map<string, number>();
  const edits = new Map<string, number>();
  const saved = new Set<string>();
  for (const step of steps.toSorted((a, b) => a.at - b.at)) {
    const { kind, task, position, edit = 0, at } = step;
    const highest = delivered.get(task) ?? 0;
    const fail = (what: string): never => assert.fail(`${what}: ${JSON.stringify(step)}`);
    if (kind === 'saved' && saved.size === saved.add(`${task} ${position}`).size) fail('a stale write');
    if (kind === 'delivered' && position > highest + 1) fail('a skipped position');
    if (kind === 'delivered' && position <= highest && !mayRepeat(at)) fail('a repetition in a graceful move');
    if (kind === 'delivered') delivered.set(task, Math.max(highest, position));
    if (kind !== 'began') continue;
    // A run can begin while the deletion is on its way to its process.
    if (at > (deletedAt.get(task) ?? at) + 2_000) fail('a revived task');
    if (edit < (edits.get(task) ?? 0)) fail('an outdated config');
    edits.set(task, edit);
  }
}

for (const isSecured of [false, true])
  it(`skips nothing, and has no stale write or revived task, in a ${isSecured ? 'secured' : 'plain'} cluster`, async (t) => {
    const options = { minVoters: 3, flapHold: '0ms', ...(isSecured && { secret: SECRET }) };
    const deployment = new TaskDeployment(t, options, 'stored-tasks');
    const steps = deployment.events as unknown as Step[];
    const endpoints = await Promise.all(NODES.map(async () => `127.0.0.1:${await freePort()}`));
    const gossip = await Promise.all(NODES.map(async () => `127.0.0.1:${await freePort()}`));
    const start = (node: number): Promise<void> => {
      const own = { managementEndpoint: endpoints[node], serfEndpoint: gossip[node] };
      return deployment.start(node, { sets: {} }, { ...own, bootstrap: false, join: gossip, bootstrapExpect: 3 });
    };
    await Promise.all(NODES.map(start));
    await using kv = connectKv(endpoints, isSecured ? { credentials: secretCredentials(SECRET) } : {});
    const store = taskStore<Check, CheckState>(kv, 'checks');
    const persist = (call: () => Promise<unknown>): Promise<void> =>
      until('an edit', () => call().then(() => true, String), 60_000);

    const checks = new Map<string, Check>();
    const deletedAt = new Map<string, number>();
    const random = testRandom('stored-tasks');
    const edit = async (key: string, life: number): Promise<void> => {
      const before = checks.get(key);
      if (before !== undefined && !key.startsWith('daily') && random.next() < 0.4) {
        await persist(() => store.delete(key));
        deletedAt.set(`${key}#${before.life}`, now());
        checks.delete(key);
      } else {
        const everyMs = key.startsWith('daily') ? DAY_MS : 200;
        checks.set(key, { everyMs, life: before?.life ?? life, edit: (before?.edit ?? 0) + 1 });
        await persist(() => store.put(key, checks.get(key) as Check));
      }
    };
    const keys = Array.from({ length: 60 }, (_, at) => `${at < 10 ? 'daily' : 'site'}-${at}`);
    for (const key of keys) await edit(key, 0);
    const editing = { isOn: true };
    const edits = (async (): Promise<void> => {
      for (let life = 1; editing.isOn; await sleep(40)) await edit(keys[Math.floor(random.next() * 60)] ?? '', life++);
    })();
    t.after(() => Object.assign(editing, { isOn: false }));

    /** Waits until every partition and every frequent check has saved again. */
    const whenAllSave = async (): Promise<void> => {
      const from = steps.length;
      const missing = (): string[] => {
        const saved = new Set(steps.slice(from).flatMap(({ kind, task }) => (kind === 'saved' ? task : [])));
        const frequent = [...checks].filter(
          ([, { everyMs, life }]) => everyMs < DAY_MS && (life === 0 || !editing.isOn),
        );
        const partitions = Array.from({ length: 16 }, (_, at) => `index/${at}`);
        return [...partitions, ...frequent.map(([key, { life }]) => `${key}#${life}`)].filter((one) => !saved.has(one));
      };
      await until('all tasks', () => missing().length === 0 || missing().join(), 90_000);
      await sleep(1_000);
    };
    await whenAllSave();
    const faultsFrom = now();
    await deployment.end(0, 'SIGKILL');
    await whenAllSave();
    await start(0);
    await whenAllSave();
    deployment.signal(1, 'SIGSTOP');
    await sleep(5_000);
    deployment.signal(1, 'SIGCONT');
    await sleep(2_000);
    await whenAllSave();
    const faultsUntil = now();
    for (const node of NODES) {
      assert.equal(await deployment.end(node, 'SIGTERM'), 0);
      await start(node);
      await whenAllSave();
    }
    assert.deepEqual(await Promise.all(NODES.map((node) => deployment.end(node, 'SIGTERM'))), [0, 0, 0]);
    await Promise.all(NODES.map(start));
    await whenAllSave();
    editing.isOn = false;
    await edits;
    await whenAllSave();

    t.diagnostic(`${steps.length} steps, and ${deletedAt.size} deletions`);
    judge(steps, deletedAt, (at) => at > faultsFrom && at < faultsUntil);
    const stored = new Map<string, Check>();
    for await (const { key, config, state } of store.list()) {
      stored.set(key, config);
      if (config?.everyMs === DAY_MS) assert.equal(state?.count, 1);
    }
    assert.deepEqual(stored, checks);
  });
