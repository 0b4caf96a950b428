/**
 * Measures the memory that a full store needs. It takes three voters through the phases below, and reports each node's
 * peak resident memory (VmHWM) in each phase, and the longest stall of any node's thread in CPU time.
 *
 *   node dist/bench/memory.js [--mib 512] [--value 4096] [--skip backup,read] [--beside DIRECTORY-OF-ANOTHER-BUILD]
 */
import { readFileSync, writeFileSync } from 'node:fs';
import type { ClientHttp2Session } from 'node:http2';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Funknode } from './lib/funknode.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { ProtobufWriter } from './lib/protobuf.ts';
import { print, printHead, record } from './lib/report.ts';
import { callEtcd, connectEtcd, PROBE, type Received } from './lib/stall-cluster.ts';

const flags = parseOptions({
  mib: { fallback: 512, least: 16, most: 2_032 },
  value: { fallback: 4_096, least: 8, most: 1_400_000 },
  skip: { text: 'a comma-separated list of phases to leave out' },
  beside: { text: 'the directory of another build' },
});

const MIB = 1024 * 1024;
/** The size that the quota charges for one key. */
const KEY_BYTES = 'key/00000000'.length + flags.value + 64;
const KEYS = Math.floor((flags.mib * MIB) / KEY_BYTES);
const PUTS_PER_TXN = Math.max(1, Math.min(128, Math.floor((256 * 1024) / KEY_BYTES)));
/** The amount that is overwritten while a voter is down. It is more than the leader's log keeps for that voter. */
const OVERWRITTEN_BYTES = 64 * MIB;
const WRITERS = 8;
const TARGET_MIB = flags.mib * 1.5 + 150;
const WAIT_MS = 180_000;
const POLL_MS = 250;
const RELEASE_MS = 5_000;
/** Starting the program takes about this much CPU time, whatever the store contains. Those stalls are not counted. */
const START_CPU_MS = 250;

const everyKey = (): Buffer =>
  new ProtobufWriter().bytes(1, Buffer.from('key/')).bytes(2, Buffer.from('key0')).finish();

/** Calls `attempt` until it succeeds. */
async function eventually<T>(attempt: () => Promise<T>): Promise<T> {
  for (const deadline = performance.now() + WAIT_MS; ; await sleep(POLL_MS)) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > deadline) throw error;
    }
  }
}

function readMiB({ pid }: Funknode, field: 'VmHWM' | 'VmRSS'): number {
  return Number(new RegExp(`${field}:\\s+(\\d+)`).exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1]) / 1024;
}

function longestStallMs({ lines }: Funknode, from: number): number {
  let cpuMs = 0;
  let longestMs = 0;
  for (const { event, at, fields } of lines) {
    if (event !== 'stallProbe') continue;
    if (at >= from && cpuMs >= START_CPU_MS) longestMs = Math.max(longestMs, Number(fields['longestMs']));
    cpuMs += Number(fields['cpuMs']);
  }
  return longestMs;
}

class Voters {
  readonly #name: string;
  readonly #main: string | undefined;
  readonly #nodes: (Funknode | undefined)[] = [undefined, undefined, undefined];
  #session: ClientHttp2Session | undefined;

  constructor(name: string, main: string | undefined) {
    this.#name = name;
    this.#main = main;
  }

  get #running(): Funknode[] {
    return this.#nodes.filter((node) => node !== undefined);
  }

  start(at: number): void {
    const host = `127.0.0.${at + 1}`;
    const role = at === 0 ? ['--bootstrap'] : ['--join', '127.0.0.1:7946'];
    const quota = ['--quota-backend-bytes', String(flags.mib * MIB)];
    const args = ['--interface', host, '--client-endpoint', `${host}:2479`, ...role, ...quota];
    const options = { id: `n${at + 1}`, cluster: this.#name, args, main: this.#main, nodeArgs: ['--import', PROBE] };
    this.#nodes[at] = new Funknode(options);
  }

  async kill(at: number): Promise<void> {
    await this.#nodes[at]?.kill();
    this.#nodes[at] = undefined;
  }

  /** Calls the first node. */
  call(method: string, message: Uint8Array): Promise<Received> {
    if (this.#session?.closed !== false || this.#session.destroyed) this.#session = connectEtcd('127.0.0.1:2479');
    return callEtcd(this.#session, method, message);
  }

  async write(count: number, fill: number): Promise<void> {
    const value = Buffer.alloc(flags.value, fill);
    let next = 0;
    const work = async (): Promise<void> => {
      while (next < count) {
        const txn = new ProtobufWriter();
        for (const end = Math.min(count, next + PUTS_PER_TXN); next < end; next++) {
          const put = new ProtobufWriter()
            .bytes(1, Buffer.from(`key/${String(next).padStart(8, '0')}`))
            .bytes(2, value);
          txn.bytes(2, new ProtobufWriter().bytes(2, put.finish()).finish());
        }
        await eventually(() => this.call('KV/Txn', txn.finish()));
      }
    };
    await Promise.all(Array.from({ length: WRITERS }, work));
  }

  async revision(): Promise<number> {
    return (await this.#nodes[0]?.metrics())?.get('funknode_kv_revision') ?? 0;
  }

  /** Waits until all running nodes have this many keys, at the same revision. */
  hold(keys: number): Promise<void> {
    return eventually(async () => {
      const all = await Promise.all(this.#running.map((node) => node.metrics()));
      const revisions = new Set(all.map((metrics) => metrics.get('funknode_kv_revision')));
      const counts = all.map((metrics) => metrics.get('funknode_kv_keys'));
      if (revisions.size > 1 || counts.some((count) => count !== keys))
        throw new Error(`the nodes have ${counts} keys at revisions ${[...revisions]}, but should have ${keys}`);
    });
  }

  /** Runs a phase and prints its line. Returns the highest peak. */
  async report(name: string, run: () => Promise<unknown>): Promise<number> {
    // Writing 5 resets VmHWM to the current resident size.
    for (const { pid } of this.#running) writeFileSync(`/proc/${pid}/clear_refs`, '5');
    const from = performance.now();
    const failure = await run().then(
      () => '',
      (error: Error) => `  failed: ${error.message}`,
    );
    const seconds = ((performance.now() - from) / 1_000).toFixed(1).padStart(5);
    await sleep(POLL_MS);
    const ended = this.#running.find((node) => node.hasEnded);
    if (ended !== undefined)
      throw new Error(`${ended.id} has exited: ${JSON.stringify([ended.errors, ended.lines.at(-1)])}`);
    const stalls = this.#running.map((node) => longestStallMs(node, from));
    const columns = (figures: readonly number[]): string =>
      figures
        .map((one) => one.toFixed(0).padStart(5))
        .join('')
        .padEnd(15);
    const [peaks = [], now = []] = (['VmHWM', 'VmRSS'] as const).map((field) =>
      this.#running.map((node) => readMiB(node, field)),
    );
    if (failure === '') record(name, ...peaks);
    print(
      `${name.padEnd(12)} peak ${columns(peaks)}  after ${columns(now)}  stall ms ${columns(stalls)} ${seconds} s${failure}`,
    );
    return Math.max(...peaks);
  }

  async stop(): Promise<void> {
    this.#session?.destroy();
    for (const at of this.#nodes.keys()) await this.kill(at);
  }
}

const PHASES: Readonly<Record<string, (voters: Voters) => Promise<unknown>>> = {
  fill: (voters) => {
    voters.start(0);
    return voters.write(KEYS, 1);
  },
  restart: async (voters) => {
    await voters.kill(0);
    voters.start(0);
    await voters.hold(KEYS);
  },
  feed: (voters) => {
    voters.start(1);
    voters.start(2);
    return voters.hold(KEYS);
  },
  backup: (voters) => voters.call('Maintenance/Snapshot', new Uint8Array()),
  read: (voters) => voters.call('KV/Range', everyKey()),
  overwrite: async (voters) => {
    await voters.kill(2);
    const count = Math.min(KEYS, Math.ceil(OVERWRITTEN_BYTES / (flags.value + 16)));
    await voters.write(count, 2);
  },
  stale: (voters) => {
    voters.start(2);
    return voters.hold(KEYS);
  },
  delete: async (voters) => {
    await eventually(() => voters.call('KV/DeleteRange', everyKey()));
    await voters.hold(0);
  },
  compact: async (voters) => {
    const request = new ProtobufWriter().varint(1, await voters.revision()).finish();
    await voters.call('KV/Compact', request).catch((error: Error) => {
      // The leader has already compacted a history that exceeds the quota.
      if (!error.message.includes('has been compacted')) throw error;
    });
    await sleep(RELEASE_MS);
  },
};

async function measure(build: string, main: string | undefined): Promise<void> {
  print(`## ${build}`);
  const voters = new Voters(`memory-${process.pid}${main === undefined ? '' : '-beside'}`, main);
  let peak = 0;
  for (const [name, run] of Object.entries(PHASES).filter(([name]) => !flags.skip.split(',').includes(name)))
    peak = Math.max(peak, await voters.report(name, () => run(voters)));
  print(`highest peak: ${peak.toFixed(0)} MiB; 1.5 × data + 150 MiB is ${TARGET_MIB.toFixed(0)} MiB`);
  await voters.stop();
}

await inOwnNetwork(async () => {
  printHead(`resident MiB of each node: a full ${flags.mib} MiB store of ${KEYS} values of ${flags.value} bytes`);
  await measure('this build', undefined);
  if (flags.beside !== '') await measure(flags.beside, join(flags.beside, 'dist/cmd/funknode/start.js'));
});
