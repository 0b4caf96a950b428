/**
 * Runs the same steady load on three etcd members and three funknode voters: jobs of 1 kB, locks with new names, and a
 * counter. The stored data keeps its size. Each minute, it prints the largest RSS of each cluster's nodes, and the most
 * bytes that one of them has written to its device in that minute.
 *
 * Each node gets its own ext4 file system on a loop device, whose counter includes the journal. `write_bytes` in
 * `/proc/PID/io` is printed for comparison: it grows by a whole folio of the page cache when one block of it changes.
 *
 * Usage, as root: `node dist/bench/steady-load.js --minutes 30`
 */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { coordination } from '../src/recipes.ts';
import { ETCD_VERSION, useDebianEtcd } from './lib/debian-etcd.ts';
import { type KvServer, startEtcd, startFunknodes } from './lib/kv-servers.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { killAll, type Program, scratch } from './lib/program.ts';
import { print, printHead, record } from './lib/report.ts';

const MINUTE_MS = 60_000;
const MIB: number = 2 ** 20;
const SECTOR_BYTES = 512;
/** The position of the sectors written in a block device's `stat` file. */
const WRITTEN_FIELD = 6;
/** Mounts a new file system over the scratch directory. It disappears with the process's mount namespace. */
const MOUNT = `truncate -s 4G "$0.$$" &&
  mkfs.ext4 -q -b 4096 -E lazy_itable_init=0,lazy_journal_init=0 "$0.$$" && mount -o loop "$0.$$" "$0" &&
  rm "$0.$$" && exec "$@"`;

const flags = parseOptions({
  minutes: { fallback: 30, least: 1, most: 180 },
  /** The number of jobs per second, and as many locks and increments. */
  rate: { fallback: 20, least: 1, most: 200 },
});

interface Written {
  readonly device: number;
  readonly accounted: number;
}

function writtenBy({ pid }: Program): Written {
  const mounts = readFileSync(`/proc/${pid}/mountinfo`, 'utf8').split('\n');
  const device = mounts.map((line) => line.split(' ')).find((fields) => fields[4] === scratch)?.[2];
  const stat = readFileSync(`/sys/dev/block/${device}/stat`, 'latin1').trim().split(/\s+/);
  const io = readFileSync(`/proc/${pid}/io`, 'latin1');
  return {
    device: Number(stat[WRITTEN_FIELD]) * SECTOR_BYTES,
    accounted: Number(/^write_bytes: (\d+)/m.exec(io)?.[1]),
  };
}

/** Calls `operation` at the rate of the load. A call that is late delays the next one, and a failure ends the run. */
async function repeat(operation: (call: number) => Promise<unknown>, start: number): Promise<void> {
  const end = start + flags.minutes * MINUTE_MS;
  for (let call = 0; performance.now() < end; call++) {
    await operation(call);
    // Without the jitter, the three kinds of operation would always share a sync.
    await sleep(Math.max(0, start + ((call + 1 + Math.random()) * 1_000) / flags.rate - performance.now()));
  }
}

async function run(server: KvServer): Promise<void> {
  const shared = coordination(
    server.programs.map((_, at) => server.address(at)),
    { namespace: 'bench' },
  );
  const queue = shared.queue('jobs');
  let completed = 0;
  queue.work(() => void completed++, { concurrency: 4 });
  const operations: ((call: number) => Promise<unknown>)[] = [
    (call) => queue.put(String(call).padEnd(1_000, 'x')),
    (call) => shared.lock(`lock-${call}`).then((lock) => lock.release().then(() => completed++)),
    () =>
      shared
        .counter('counter')
        .add()
        .then(() => completed++),
  ];
  const start = performance.now();
  const load = Promise.all(operations.map((operation) => repeat(operation, start)));
  let before = server.programs.map(writtenBy);
  for (let minute = 1; minute <= flags.minutes; minute++) {
    await sleep(start + minute * MINUTE_MS - performance.now());
    const now = server.programs.map(writtenBy);
    const most = (kind: keyof Written): number =>
      Math.max(...now.map((one, at) => one[kind] - (before[at] as Written)[kind]));
    const mostMiB = (kind: keyof Written): string => (most(kind) / MIB).toFixed(1);
    record(`${server.name}, bytes`, most('device'));
    record(`${server.name}, operations`, completed);
    const rss = Math.max(...server.programs.map((program) => program.use().rssMiB)).toFixed(0);
    const figures = `RSS ${rss}, device ${mostMiB('device')}, write_bytes ${mostMiB('accounted')} MiB`;
    print(`minute ${String(minute).padEnd(4)}${server.name.padEnd(9)} ${completed} operations; ${figures}`);
    before = now;
    completed = 0;
  }
  await load;
  await shared.close();
}

useDebianEtcd();
await inOwnNetwork(async () => {
  printHead(`steady load beside etcd ${ETCD_VERSION}: ${3 * flags.rate} operations per second`);
  const launcher = ['unshare', '--mount', 'sh', '-c', MOUNT, scratch];
  // Without compaction, etcd's database would grow until it is full.
  const args = ['--auto-compaction-retention', '10m'];
  const servers = await Promise.all([startEtcd({ launcher, args }), startFunknodes({ launcher })]);
  await Promise.all(servers.map(run));
  await killAll();
});
