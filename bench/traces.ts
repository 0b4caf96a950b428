/**
 * Measures the overhead of tracing for a routed request that is served locally, without sockets. It compares the CPU
 * time with no tracer registered and with a tracer that records every span.
 *
 * Usage: `node dist/bench/traces.js --requests 200000 --rounds 12`
 */
import { HttpRouting, ShardRouter } from '../src/routing.ts';
import { FakeCluster } from '../test/servers/routing/fake-cluster.ts';
import { RecordedSpans } from '../test/servers/routing/recorded-spans.ts';
import { printHead, printSpread } from './lib/report.ts';
import { parseOptions } from './lib/options.ts';

const { requests, rounds } = parseOptions({
  requests: { fallback: 200_000, least: 1_000, most: 10_000_000 },
  rounds: { fallback: 12, least: 2, most: 100 },
});
const cluster = new FakeCluster(['n1']);
using router = new ShardRouter({ handle: cluster.handle('n1') }, { service: 'shop' });
const routing = new HttpRouting(router);
const head = {
  method: 'GET',
  url: '/1',
  header: (): undefined => undefined,
  headers: {},
  shardOf: (): number => 1,
  body: undefined,
  signal: new AbortController().signal,
  upgrade: undefined,
};

async function microseconds(): Promise<number[]> {
  const taken: number[] = [];
  for (let round = 0; round < rounds; round++) {
    const from = process.cpuUsage();
    for (let count = 0; count < requests; count++) {
      const brought = await routing.bring(head);
      if (brought.kind === 'here') brought.end();
    }
    const { user, system } = process.cpuUsage(from);
    taken.push((user + system) / requests);
  }
  return taken;
}

printHead('traces of routed requests');
printSpread('no tracer', await microseconds(), 'µs per request', 2);
using _spans = new RecordedSpans();
printSpread('with a tracer', await microseconds(), 'µs per request', 2);
