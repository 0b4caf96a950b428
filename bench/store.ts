/**
 * Measures the key-value store in isolation, without the log or the network: the time per request, the memory usage,
 * and the longest step in writing and reading an image. Each result is the best of several rounds, because slower
 * rounds include other activity on the machine.
 *
 * Usage: `node dist/bench/store.js --keys 200000 --value 100`
 */
import { ByteWriter, EMPTY_BYTES, utf8 } from '../src/base/bytes.ts';
import { IncomingBytes } from '../src/base/incoming-bytes.ts';
import { randomBelow, SeededRandom } from '../src/base/random.ts';
import type { Steps } from '../src/base/steps.ts';
import { Kv, readKv } from '../src/core/kv/kv.ts';
import type { LogIndex, Term } from '../src/model/ids.ts';
import type { KvMutation, RangeQuery } from '../src/model/kv.ts';
import { writeReply } from '../src/wire/kv/reply.ts';
import { print, printHead } from './lib/report.ts';
import { parseOptions } from './lib/options.ts';

const ROUNDS = 9;
const REQUESTS = 10_000;
const NO_END = Uint8Array.of(0);

const flags = parseOptions({
  keys: { fallback: 200_000, least: 2_000, most: 2_000_000 },
  value: { fallback: 100, least: 0, most: 100_000 },
});

/** The store has no size limit, so it can hold more than a cluster would accept. */
const kv = new Kv(Number.POSITIVE_INFINITY);
const value = new Uint8Array(flags.value).fill(65);
/** The keys are shuffled, so that adjacent keys are not adjacent in memory. */
const keys = Array.from({ length: flags.keys }, (_, i) =>
  utf8(`/app/config/${String((i * 7_919) % flags.keys).padStart(10, '0')}/setting`),
);
const random = new SeededRandom(1);

function apply(mutations: readonly KvMutation[]): void {
  const index = kv.revision;
  const items = mutations.map((mutation) => ({ kind: 'mutate', session: undefined, mutation }) as const);
  kv.apply(index as LogIndex, 1 as Term, { timeMs: index, items });
}

function put(key: Uint8Array): KvMutation {
  return { kind: 'put', key, value, prevKv: false };
}

function anyKey(): Uint8Array {
  return keys[randomBelow(random, keys.length)] as Uint8Array;
}

/** Runs a query as if responding to another node, which includes copying and serializing the keys. */
function answer(query: Partial<RangeQuery> & Pick<RangeQuery, 'key'>): void {
  const out = new ByteWriter();
  writeReply(out, kv.range({ rangeEnd: EMPTY_BYTES, limit: 0, keysOnly: false, countOnly: false, ...query }));
  out.finish();
}

function report(name: string, calls: number, call: () => void, requestsInCall = 1): void {
  let best = Number.POSITIVE_INFINITY;
  for (let round = 0; round < ROUNDS; round++) {
    const from = performance.now();
    for (let i = 0; i < calls; i++) call();
    best = Math.min(best, (performance.now() - from) / calls / requestsInCall);
  }
  print(`${name.padEnd(44)} ${(1_000 * best).toFixed(1).padStart(10)} us`);
}

/** Reports the total time and the longest step, using each step's best time across all rounds. */
function reportSteps(name: string, begin: () => Steps<unknown>): void {
  const steps: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const running = begin();
    for (let i = 0, isOver = false; !isOver; i++) {
      const from = performance.now();
      isOver = running.next().done === true;
      steps[i] = Math.min(steps[i] ?? Number.POSITIVE_INFINITY, performance.now() - from);
    }
  }
  const all = steps.reduce((sum, ms) => sum + ms, 0);
  const longest = steps.reduce((most, ms) => Math.max(most, ms), 0);
  print(
    `${name.padEnd(44)} ${all.toFixed(0).padStart(10)} ms in ${steps.length} steps, the longest ${longest.toFixed(1)} ms`,
  );
}

printHead(`store: ${flags.keys} keys of 30 bytes, values of ${flags.value} bytes`);
const before = process.memoryUsage();
for (let from = 0; from < keys.length; from += 64) apply(keys.slice(from, from + 64).map(put));
const after = process.memoryUsage();
const held = after.arrayBuffers - before.arrayBuffers;
print(`${'memory outside the JavaScript heap'.padEnd(44)} ${(held / 2 ** 20).toFixed(0).padStart(10)} MiB`);
const together = 64;
report(
  `put, one of ${together} in a log entry`,
  REQUESTS / together,
  () => apply(Array.from({ length: together }, () => put(anyKey()))),
  together,
);
report('put, alone in its entry', REQUESTS, () => apply([put(anyKey())]));
report('transaction: compare, then put', REQUESTS, () => {
  const key = anyKey();
  const compares = [{ key, target: 'version', relation: 'greater', operand: 0 }] as const;
  apply([{ kind: 'txn', compares, success: [{ kind: 'put', key, value, prevKv: false }], failure: [] }]);
});
report('get', REQUESTS, () => answer({ key: anyKey() }));
report('range of 10 keys', REQUESTS / 10, () => answer({ key: anyKey(), rangeEnd: NO_END, limit: 10 }));
report('range of 1,000 keys', REQUESTS / 500, () => answer({ key: anyKey(), rangeEnd: NO_END, limit: 1_000 }));
report('range of all keys', 1, () => answer({ key: NO_END, rangeEnd: NO_END }));
const image = new ByteWriter(kv.imageBytes);
kv.writeImage(image);
reportSteps('image made', () => kv.imageSteps(new ByteWriter(kv.imageBytes)));
reportSteps('image read', () => readKv(new IncomingBytes(image.take())));
