/**
 * Fuzzes the services of a running cluster. Each seed gets a new cluster, which is plain for odd seeds and secured for
 * even ones. The generated messages contain arbitrary addresses, so `test/e2e/failures/fuzzed-services.test.ts` runs
 * this program in a network namespace with no route to the outside.
 */
import assert from 'node:assert/strict';
import { readlinkSync } from 'node:fs';
import { budget } from '../../../budget.ts';
import { Scratch } from '../../../e2e/support/node-process.ts';
import { AwkwardValues, fuzzSeeds } from '../../awkward-values.ts';
import { fuzzGossip } from '../gossip.ts';
import { fuzzHttp } from '../http.ts';
import { fuzzManagement } from '../management.ts';
import { fuzzMdns } from '../mdns.ts';
import { PeerFuzzer } from '../peers.ts';
import { fuzzSerfRpc } from '../serf-rpc.ts';
import { Target } from '../target.ts';

const SCALE: number = budget({ full: 1, long: 4 });

const [outerNamespace, only = ''] = process.argv.slice(2);
assert.ok(
  outerNamespace !== undefined && outerNamespace !== readlinkSync('/proc/self/ns/net'),
  'this program needs a network namespace of its own',
);

const peers = new PeerFuzzer();
/** The fuzzers that need a healthy cluster run first. */
const FUZZERS: Readonly<Record<string, (target: Target, values: AwkwardValues) => Promise<unknown>>> = {
  management: (target, values) => fuzzManagement(target, values, 5 * SCALE),
  http: (target, values) => fuzzHttp(target, values, 5 * SCALE),
  'serf-rpc': (target, values) => fuzzSerfRpc(target, values, 4 * SCALE),
  mdns: (_target, values) => fuzzMdns(values, 10 * SCALE),
  gossip: (target, values) => fuzzGossip(target, values, 12 * SCALE),
  peers: (target, values) => peers.run(target, values, 10 * SCALE),
};

for (const seed of fuzzSeeds([1, 2])) {
  await using scratch = new Scratch();
  const security = seed % 2 === 1 ? 'plain' : 'secured';
  const target = await Target.start(scratch, security);
  for (const [name, fuzz] of Object.entries(FUZZERS)) {
    if (only !== '' && !only.split(',').includes(name)) continue;
    process.stdout.write(`seed ${seed}, ${security}, ${name}: `);
    const [result] = await Promise.allSettled([fuzz(target, new AwkwardValues(seed))]);
    // If a node has exited, that explains any other failure.
    await target.assertHealthy();
    if (result.status === 'rejected') throw result.reason;
    const outcome = result.value;
    console.log(JSON.stringify(outcome instanceof Map ? Object.fromEntries(outcome) : (outcome ?? 'done')));
  }
}
