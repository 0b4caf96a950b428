/** Tests the README's LAN cluster, on machines with their own addresses and host names, and without other options. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { budget } from '../../budget.ts';
import type { SpawnedProcess } from '../../support/spawned-process.ts';
import { until } from '../../support/until.ts';
import { BUILD, Lan, logs, pressCtrlC } from '../support/lan.ts';
import { addressOf, namespaceOf, skipWithoutNamespaces } from '../support/network-namespaces.ts';
import { itInSoak } from '../../support/soak-only.ts';

const MACHINES = [1, 2, 3] as const;
const THREE_VOTERS = /1 of 3 voters can fail/;
const FOUND_NOBODY = /has found no other, and 3 are expected.* may block multicast/;
const ORDERS: readonly (readonly number[])[] = [
  [1, 2, 3],
  [3, 1, 2],
  [2, 3, 1],
  [1, 3, 2],
  [2, 1, 3],
  [3, 2, 1],
];
/** How many of the evenings to play: each order, stopped gracefully or by a power cut, with each machine missing. */
const EVENINGS: number = budget({ quick: 1, full: 6, long: 36 });

async function get(lan: Lan, at: number, path: string): Promise<string> {
  const script = 'fetch(process.argv[1]).then(async (response) => console.log(response.status, await response.text()))';
  const request = lan.spawn(at, ['-e', script, `http://${addressOf(at)}:7950${path}`]);
  await request.endedOrKilled(20_000);
  return request.output;
}

function nft(lan: Lan, at: number, input: string): void {
  execFileSync('ip', ['netns', 'exec', namespaceOf(lan.namespaces.prefix, at), 'nft', '-f', '-'], { input });
}

function blockMdns(lan: Lan): () => void {
  const chain = 'chain c { type filter hook input priority 0; udp dport 5353 drop; }';
  for (const at of MACHINES) nft(lan, at, `table inet mdns { ${chain}; }`);
  return () => {
    for (const at of MACHINES) nft(lan, at, 'delete table inet mdns');
  };
}

/** Runs the README's program, with the change that its comment gives for several machines. */
function startRelay(lan: Lan, at: number): SpawnedProcess {
  const readme = readFileSync(join(BUILD.root, 'README.md'), 'utf8');
  const [, program = ''] = /`relay\.mjs`.*?```js\n(.*?)```/s.exec(readme) ?? [];
  mkdirSync(join(lan.home(at), 'node_modules'), { recursive: true });
  symlinkSync(BUILD.root, join(lan.home(at), 'node_modules', 'funknode'));
  writeFileSync(join(lan.home(at), 'relay.mjs'), program.replace("interface: '127.0.0.1'", 'minVoters: 3'));
  return lan.spawn(at, ['relay.mjs']);
}

describe("the README's relay on three machines", { skip: skipWithoutNamespaces() }, () => {
  it('runs no partition while multicast is blocked, says why, and then runs all of them', async () => {
    await using lan = new Lan(3);
    const unblock = blockMdns(lan);
    const relays = MACHINES.map((at) => startRelay(lan, at));
    const partitions = (): Set<string> => new Set(relays.flatMap(({ output }) => output.match(/partition \d+/g) ?? []));
    for (const relay of relays) await logs(relay, FOUND_NOBODY);
    assert.equal(partitions().size, 0);
    unblock();
    await until('all partitions run', () => partitions().size === 32, 60_000);
    await lan.expect(1, '--cluster-name relay check', THREE_VOTERS);
  });
});

describe('funknode --zeroconf on three machines', { skip: skipWithoutNamespaces() }, () => {
  it('serves, and starts again with any two machines after they were switched off in any order', async () => {
    await using lan = new Lan(3);
    const nodes = new Map<number, SpawnedProcess>(MACHINES.map((at) => [at, lan.start(at)]));
    await lan.expect(1, 'check', THREE_VOTERS);
    const [leader = ''] = await lan.expect(1, 'leader', /^[0-9a-f]{16}$/m);
    const [owner = ''] = await lan.expect(1, 'shards show 8123', /Owner: +[0-9a-f]{16}/);
    for (const at of MACHINES) {
      await lan.expect(1, `--endpoint ${addressOf(at)} leader`, new RegExp(leader));
      await lan.expect(1, `--endpoint ${addressOf(at)} shards show 8123`, new RegExp(owner));
      await until(
        'a third of the shards',
        async () => /^funknode_sharding_shards_owned 333\d$/m.test(await get(lan, at, '/metrics')),
        30_000,
      );
    }

    for (let evening = 0; evening < EVENINGS; evening++) {
      const order = ORDERS[evening % ORDERS.length] ?? [];
      const round = Math.floor(evening / ORDERS.length);
      // The hardest case comes first: the machine that stopped last is missing.
      const absent = order[2 - (round % 3)] ?? 0;
      await lan.expect(1, `kv put evening ${evening}`, /Revision/);
      for (const at of order) {
        const node = nodes.get(at) ?? assert.fail();
        await (round < 3 ? pressCtrlC(node) : node[Symbol.asyncDispose]());
        await sleep(2_000);
      }
      const present = MACHINES.filter((at) => at !== absent);
      for (const at of present) nodes.set(at, lan.start(at));
      for (const at of present) await lan.expect(at, 'kv get evening', new RegExp(`^${evening}$`, 'm'));
      nodes.set(absent, await lan.serve(absent));
      await lan.expect(1, 'check', THREE_VOTERS);
    }
  });

  itInSoak('with --min-voters 3, creates no cluster while multicast is blocked, and says why', async () => {
    await using lan = new Lan(3);
    const unblock = blockMdns(lan);
    const nodes = MACHINES.map((at) => lan.start(at, ['--min-voters', '3']));
    for (const node of nodes) await logs(node, FOUND_NOBODY);
    for (const { output } of nodes) assert.doesNotMatch(output, /state Operational/);
    unblock();
    await lan.expect(1, 'check', THREE_VOTERS);
    for (const { output } of nodes) assert.doesNotMatch(output, /same name/);
  });

  itInSoak('names no leader on a learner or a non-voter once the only voter is gone', async () => {
    await using lan = new Lan(3);
    const voter = await lan.serve(1);
    await lan.serve(2);
    await lan.expect(1, 'nodes', /Staging/);
    await lan.serve(3, ['--role', 'non-voter', '--no-shards']);
    assert.match(await get(lan, 3, '/readyz'), /^200/);
    await voter[Symbol.asyncDispose]();
    for (const at of [2, 3]) {
      await until('the node is not ready', async () => (await get(lan, at, '/readyz')).startsWith('503'), 15_000);
      await lan.expect(at, '--json status', /"leaderId": ?""/);
    }
  });
});
