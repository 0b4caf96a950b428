/**
 * Runs etcd clients against three nodes that are killed, paused, partitioned and given a full disk in turn. It runs in
 * the bridge's namespace (network-namespaces.ts), and its arguments are the namespace prefix and the duration in
 * milliseconds.
 *
 * It prints statistics as JSON. It fails if the history of a key is not linearizable, a watch loses or repeats an
 * event, a lease expires early or never, or two contenders for a lock work at the same time.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fromUtf8 } from '../../../src/base/bytes.ts';
import type { KvEvent } from '../../../src/model/kv/kv.ts';
import { until } from '../../support/until.ts';
import { EtcdLoadClient, RenewedKey, type ObservedValue, WatchedLog } from '../kv/support/etcd-clients.ts';
import { KvLoad } from '../support/kv-load.ts';
import { LockContenders } from '../kv/support/lock-contenders.ts';
import { addressOf, heal, namespaceOf, split, TEST_CLIENTS } from '../support/network-namespaces.ts';
import {
  freshClusterName,
  type LogLine,
  type NodeProcess,
  E2E_TIMEOUT_MS,
  Scratch,
  settled,
} from '../support/node-process.ts';
import { SmallDisk } from '../support/small-disk.ts';
import { testRandom } from '../support/test-random.ts';

const CLIENTS = 4;
const TTL_SECONDS = 3;
/** On a busy machine, the faults continue until this many calls have been answered. */
const ANSWERS_MIN = 100;

/** This is less than one full-size log file. The node creates smaller files on a small disk. */
const DISK_MIB = 12;
const ALL: readonly number[] = [1, 2, 3];
const FAULT_KINDS = ['kill', 'pause', 'split', 'fill'] as const;

const [, , prefix = '', faultsMs] = process.argv;
const random = testRandom('etcd-under-faults');
await using scratch = new Scratch();
await using disk = await SmallDisk.mount(join(scratch.directory, 'n1'), DISK_MIB);
const cluster = freshClusterName();
const nodes = new Map<number, NodeProcess>(ALL.map((at) => [at, start(at)]));
await settled([...nodes.values()], { voters: 3 });

const endpoints = ALL.map((at) => `${addressOf(at)}:2379`);
const keys = endpoints.map((_, at) => new RenewedKey(turned(endpoints, at), `leased/${at}`, TTL_SECONDS));
const onEvent = (event: KvEvent): void => {
  for (const key of keys) key.onEvent(event);
};
const watches = endpoints.map((_, at) => new WatchedLog(turned(endpoints, at), 2, onEvent));
const seen: ObservedValue[] = [];
const load = new KvLoad(endpoints, 'load', (order) => new EtcdLoadClient(order, seen));
await using rivals = await LockContenders.begin(endpoints);
for (const key of keys) key.begin();
load.begin(CLIENTS);

const faults = { kill: 0, pause: 0, split: 0, fill: 0 };
const isEnough = (): boolean => faults.fill > 0 && load.answered >= ANSWERS_MIN;
let count = 0;
for (const end = performance.now() + Number(faultsMs); performance.now() < end || !isEnough(); count++) {
  const harm = FAULT_KINDS[count % FAULT_KINDS.length] as (typeof FAULT_KINDS)[number];
  faults[harm] += 1;
  await injectFault(harm, ALL[Math.floor(count / FAULT_KINDS.length) % ALL.length] as number);
  await sleep(1_000 + random.next() * 1_000);
}

await rivals.end();
await Promise.all(keys.map(async (key) => await key.stopRenewing()));
const figures = await load.end();
const store = new EtcdLoadClient(endpoints, seen);
await until('leases that nobody renews end', async () => await areGone(keys, store), E2E_TIMEOUT_MS);
await store.put('last', 'x', { timeoutMs: E2E_TIMEOUT_MS });
const last = seen.at(-1)?.revision ?? 0;
// A watch that starts this late reads all events from the history.
watches.push(new WatchedLog(endpoints, 2));
for (const watch of watches) await watch.reached(last, E2E_TIMEOUT_MS);
for (const watch of watches) watch.close();
await store.close();

const [log = [], ...others] = watches.map(({ events }) => events.map(formatKvEvent));
for (const other of others) assert.deepEqual(other, log);
checkLog(watches[0]?.events ?? [], seen);
assert.deepEqual(
  keys.flatMap(({ problems }) => problems),
  [],
);
const lost = keys.reduce((sum, key) => sum + key.lost, 0);
process.stdout.write(
  JSON.stringify({ ...faults, ...figures, events: log.length, leasesLost: lost, ...rivals.figures }),
);

/** Starts a node. The first node gets the small disk. */
function start(at: number): NodeProcess {
  const args = ['--bootstrap-expect', '3', '--join', ALL.map((each) => `${addressOf(each)}:7946`).join()];
  const wrap = [...(at === 1 ? disk.wrap : []), 'ip', 'netns', 'exec', namespaceOf(prefix, at)];
  return scratch.start({
    id: `n${at}`,
    cluster,
    interface: addressOf(at),
    wrap,
    args: [...args, '--shards', '30', '--raft-profile', 'fast', '--trusted-clients', TEST_CLIENTS],
  });
}

async function injectFault(harm: (typeof FAULT_KINDS)[number], at: number): Promise<void> {
  const node = nodes.get(at) as NodeProcess;
  switch (harm) {
    case 'kill': {
      node.signal('SIGKILL');
      await node.ended;
      await sleep(300);
      const next = start(at);
      nodes.set(at, next);
      // This takes seconds on a busy machine, and nothing makes progress without a quorum.
      await next.waitFor('a leader', ({ event }) => event === 'leaderChanged');
      return;
    }
    case 'pause':
      node.signal('SIGSTOP');
      await sleep(200 + random.next() * 2_000);
      node.signal('SIGCONT');
      return;
    case 'split':
      // Clients can still reach the node.
      split([at]);
      await sleep(500 + random.next() * 2_000);
      heal([at]);
      return;
    default: {
      const first = nodes.get(1) as NodeProcess;
      const from = first.lines.length;
      disk.fill();
      await first.waitFor('a full disk', hasRoom('full'), E2E_TIMEOUT_MS, from);
      await sleep(500 + random.next() * 1_000);
      disk.free();
      await first.waitFor('room again', hasRoom('enough'), E2E_TIMEOUT_MS, from);
    }
  }
}

function hasRoom(room: string): (line: LogLine) => boolean {
  return ({ event, fields }) => event === 'storageRoomChanged' && fields['room'] === room;
}

function turned<Item>(items: readonly Item[], by: number): Item[] {
  return [...items.slice(by), ...items.slice(0, by)];
}

async function areGone(keys: readonly RenewedKey[], store: EtcdLoadClient): Promise<string | true> {
  const held = await Promise.all(keys.map(async ({ name }) => await store.get(name, { timeoutMs: E2E_TIMEOUT_MS })));
  return held.every((kv) => kv === undefined) || 'a key is left';
}

function formatKvEvent({ kind, kv }: KvEvent): string {
  return `${kv.modRevision} ${kind} ${fromUtf8(kv.key)} ${kv.version} ${fromUtf8(kv.value)}`;
}

/**
 * Checks that each change to a key follows the previous one, and that the log contains everything that clients
 * observed.
 */
function checkLog(events: readonly KvEvent[], seen: readonly ObservedValue[]): void {
  const versions = new Map<string, number>();
  const written = new Map<string, string>();
  let before = 0;
  for (const { kind, kv } of events) {
    const key = fromUtf8(kv.key);
    assert(kv.modRevision >= before, `revision ${kv.modRevision} after ${before}`);
    before = kv.modRevision;
    if (kind === 'put') assert.equal(kv.version, (versions.get(key) ?? 0) + 1, `revision ${before}: ${key}`);
    versions.set(key, kind === 'put' ? kv.version : 0);
    written.set(`${before} ${key}`, fromUtf8(kv.value));
  }
  for (const { key, value, revision } of seen)
    assert.equal(written.get(`${revision} ${key}`), value, `${key} at revision ${revision}`);
}
