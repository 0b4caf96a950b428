/**
 * Holds locks and writes through each of the host names in its arguments, until the first `GET /` on port 8080. The
 * response is a `StoreReport` for each name. With certificates in /tls, it uses TLS.
 */
import { existsSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectKv } from 'funknode/client';
import { coordination } from 'funknode/recipes';

export interface StoreReport {
  readonly host: string;
  readonly locksHeld: number;
  readonly writes: number;
  readonly slowestWriteMs: number;
  /** The longest delay of this program's event loop. If it is high, the machine was overloaded. */
  readonly starvedMs: number;
  /** Lost locks, failed writes, and acknowledged writes that are missing or were applied twice. */
  readonly failures: readonly string[];
}

const CLIENTS = 3;
const WRITE_INTERVAL_MS = 100;
const pem = (name: string): string => readFileSync(`/tls/${name}`, 'utf8');
const options = existsSync('/tls')
  ? { credentials: { authorities: [pem('ca.crt')], certificate: pem('tls.crt'), key: pem('tls.key') } }
  : {};
const run = Date.now();
const loopDelay = monitorEventLoopDelay({ resolution: 100 });
loopDelay.enable();
let isRunning = true;

/** Resolves once the locks are held, with the report that is complete when the load has ended. */
async function load(host: string): Promise<{ readonly report: Promise<StoreReport> }> {
  const namespace = `shop/${run}/${host}`;
  const failures: string[] = [];
  const fail = (text: string): void => void failures.push(`${new Date().toISOString()} ${text}`);
  let slowestWriteMs = 0;

  /** Returns the numbers of the writes that were acknowledged. */
  async function keepWriting(what: string, write: (n: number) => Promise<unknown>): Promise<number[]> {
    const acknowledged: number[] = [];
    for (let n = 0; isRunning; n++) {
      const startedAt = performance.now();
      await write(n).then(
        () => acknowledged.push(n),
        (error: unknown) => fail(`${what} failed: ${String(error)}`),
      );
      const ms = Math.round(performance.now() - startedAt);
      if (ms > 1_000) console.log(`${new Date().toISOString()} ${what} through ${host} took ${ms} ms`);
      slowestWriteMs = Math.max(slowestWriteMs, ms);
      await sleep(WRITE_INTERVAL_MS);
    }
    return acknowledged;
  }

  // Each client has a connection and a lease of its own.
  const clients = Array.from({ length: CLIENTS }, () => coordination(`${host}:2379`, { namespace, ...options }));
  const locks = await Promise.all(clients.map((client, index) => client.lock(`lock-${index}`, { timeoutMs: 60_000 })));
  for (const { signal } of locks) signal.addEventListener('abort', () => fail(`lost a lock: ${String(signal.reason)}`));
  const counter = coordination(`${host}:2379`, { namespace, ...options }).counter('writes');
  const kv = connectKv([`${host}:7948`], options);

  async function report(): Promise<StoreReport> {
    const [puts, additions] = await Promise.all([
      keepWriting('a put', (n) => kv.put(`${namespace}/keys/${n}`, String(n))),
      keepWriting('an addition', () => counter.add()),
    ]);
    const { kvs } = await kv.range({ prefix: `${namespace}/keys/` }, { limit: 100_000 });
    const stored = new Set(kvs.filter(({ version }) => version === 1).map(({ text }) => Number(text)));
    for (const n of puts) if (!stored.has(n)) fail(`put ${n} is missing or was applied twice`);
    const count = await counter.get();
    if (count !== additions.length) fail(`the counter is ${count} after ${additions.length} additions`);
    const locksHeld = locks.filter((lock) => lock.held()).length;
    const starvedMs = Math.round(loopDelay.max / 1e6);
    return { host, locksHeld, writes: puts.length + additions.length, slowestWriteMs, starvedMs, failures };
  }
  return { report: report() };
}

const loads = await Promise.all(process.argv.slice(2).map(load));
createServer((_request, response) => {
  isRunning = false;
  void Promise.all(loads.map(({ report }) => report)).then((reports) => response.end(JSON.stringify(reports)));
}).listen(8080);
