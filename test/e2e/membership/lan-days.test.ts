/** Tests the second day of a small LAN as its user sees it. `sim/lan-days.test.ts` covers the other orders. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import type { SpawnedProcess } from '../../support/spawned-process.ts';
import { until } from '../../support/until.ts';
import { Lan, logs, pressCtrlC } from '../support/lan.ts';
import { cutOff, reconnect, skipWithoutNamespaces } from '../support/network-namespaces.ts';

type Three = [SpawnedProcess, SpawnedProcess, SpawnedProcess];

const CONSOLE = fileURLToPath(new URL('../programs/console-findings.js', import.meta.url));
const THREE_VOTERS = /1 of 3 voters can fail/;
const START_PC3 = /[Ss]tart \w+ on pc3 \(10\.91\.0\.3:7946\) with its data/;
/** The warnings that say what to do. The simulator checks that no lease is lost unless the machine is busy. */
const ACTIONABLE =
  /set FUNKNODE_SECRET|set --min-voters|next time, start|CPU load|overloaded|disk is slow|timing|losing contact/;

function dataDirOf(node: SpawnedProcess): string {
  return /^ {2}data +(.+)$/m.exec(node.output)?.[1] ?? '';
}

/** Starts a node on each of three machines, and stores a key. */
async function firstDay(lan: Lan, isSecured: boolean, args: readonly string[] = []): Promise<Three> {
  const first = await lan.serve(1, [...(isSecured ? ['--secure'] : []), '--bootstrap', ...args]);
  if (isSecured) await lan.expect(1, 'status', /Operational/);
  const token = isSecured
    ? /fnk1-\S+/.exec(await lan.run(1, 'funkctl', 'token', 'create', '--node-role', 'voter'))
    : null;
  const joining = token === null ? args : ['--token', token[0], ...args];
  const nodes: Three = [first, await lan.serve(2, joining), await lan.serve(3, joining)];
  await lan.expect(1, 'check', THREE_VOTERS);
  await lan.run(1, 'funkctl', 'kv', 'put', 'color', 'green');
  await until('the addresses are saved', () =>
    readFileSync(`${dataDirOf(first)}/PEERS`, { flag: 'a+' }).includes('10.91.0.3'),
  );
  return nodes;
}

describe('a LAN cluster on the next morning', { skip: skipWithoutNamespaces() }, () => {
  it('keeps its key if two new machines start first', async () => {
    await using lan = new Lan(3);
    const yesterday = await lan.serve(1);
    await lan.run(1, 'funkctl', 'kv', 'put', 'color', 'green');
    await pressCtrlC(yesterday);
    const nodes = [await lan.serve(2), await lan.serve(3), lan.start(1)];
    await lan.expect(2, 'kv get color', /green/);
    await lan.expect(3, 'check', THREE_VOTERS);
    for (const { output } of nodes) assert.doesNotMatch(output, /recover rejoin|ERROR/);
  });

  for (const isSecured of [false, true]) {
    const kind = isSecured ? 'secured' : 'plain';

    it(`with --min-voters 1, names the machine that stopped last, and logs only warnings to act on (${kind})`, async () => {
      await using lan = new Lan(3);
      const shrinking = ['--min-voters', '1'];
      const evening = await firstDay(lan, isSecured, shrinking);
      for (const node of evening) await pressCtrlC(node);
      assert.match(evening[2].output, /cannot start without it: next time, start \w+ on pc3/);
      const first = lan.start(1, shrinking);
      await logs(first, /start \w+ on pc\d \S+ and \w+ on pc\d \S+ with their data/);
      const morning = [first, lan.start(2, shrinking)];
      for (const node of morning) await logs(node, START_PC3);
      for (const command of ['status', 'check']) await lan.expect(1, command, START_PC3);
      const checked = await lan.run(1, 'funkctl', 'check');
      assert.doesNotMatch(checked, /election is in progress|node rm/);
      assert.match(checked, /progress: a consequence of the problem in "voters"/);
      if (!isSecured) {
        const [shown] = await logs(lan.spawn(1, [CONSOLE]), /^\[.*\]$/m);
        assert.match(shown, START_PC3);
        assert.doesNotMatch(shown, /election is in progress|node rm/);
      }
      morning.push(await lan.serve(3, shrinking));
      await lan.expect(1, 'kv get color', /green/);
      await lan.expect(1, 'check', THREE_VOTERS);
      const warnings = [...evening, ...morning].flatMap(({ output }) => output.match(/(?:WARN|ERROR).*/g) ?? []);
      assert.deepEqual(
        warnings.filter((line) => !ACTIONABLE.test(line)),
        [],
      );
    });

    for (const id of isSecured ? ['its own'] : ['its own', "a running node's"])
      it(`stops a member that is restored under ${id} ID while the others run (${kind})`, async () => {
        await using lan = new Lan(3);
        const declared = ['--min-voters', '3'];
        const [first, , broken] = await firstDay(lan, isSecured, declared);
        const [backup, dataDir] = [`${lan.home(1)}/backup`, dataDirOf(broken)];
        await lan.run(1, 'funkctl', 'backup', backup);
        await lan.run(1, 'funkctl', 'kv', 'put', 'color', 'blue');
        await broken[Symbol.asyncDispose]();
        await lan.run(3, 'funknode', 'recover', 'rejoin', dataDir, '--yes');
        const named = id === 'its own' ? ['--node-id', (await logs(broken, /node +(\w+) \(voter/))[1] ?? ''] : [];
        const copy = [await lan.backUpCopyOf(1, backup), '--cluster-name', 'clusterfunk', '--data-dir', dataDir];
        assert.match(await lan.run(3, 'funknode', 'restore', ...copy, ...named), /new cluster/);
        const restored = lan.start(3, declared);
        const [advice, address = ''] = await logs(restored, /has stopped: .* first save them .* --join (\S+)/);
        await pressCtrlC(restored);
        const [, command] = /`funknode (recover rejoin .*?)`/.exec(advice) ?? [];
        if (command !== undefined) await lan.run(3, 'funknode', ...command.split(' '));
        const directory = advice.includes('a new, empty --data-dir') ? ['--data-dir', 'new'] : [];
        await lan.serve(3, [...declared, ...directory, '--join', address]);
        await lan.expect(1, 'kv get color', /blue/);
        if (directory.length > 0) {
          const [, removal = ''] = await lan.expect(1, 'check', /in place of the voter .*?: funkctl (node rm \w+)/);
          await lan.run(1, 'funkctl', ...removal.split(' '));
        }
        await lan.expect(1, 'check', THREE_VOTERS);
        assert.doesNotMatch(first.output, /takes precedence|recover rejoin/);
      });
  }

  for (const when of ['was cut off', 'is powered on again'])
    it(`continues only the voters that were restored with --replace if the original ${when}`, async () => {
      await using lan = new Lan(6);
      const serveAll = async (hosts: readonly number[]): Promise<SpawnedProcess[]> => {
        const nodes: SpawnedProcess[] = [];
        for (const at of hosts) nodes.push(lan.start(at, args));
        await lan.expect(hosts[0] ?? 0, 'check', THREE_VOTERS);
        return nodes;
      };
      const args = ['--min-voters', '3', '--data-dir', 'data'];
      const [old, added, { prefix }] = [[1, 2, 3], [4, 5, 6], lan.namespaces];
      for (const at of [...old, ...added]) cutOff({ prefix, at, hook: 'input', others: at < 4 ? added : old });
      let original = await serveAll(old);
      await lan.run(1, 'funkctl', 'kv', 'put', 'color', 'green');
      await lan.run(1, 'funkctl', 'backup', 'backup');
      await lan.run(4, 'funknode', 'restore', `${lan.home(1)}/backup`, '--data-dir', 'data', '--replace');
      const copy = await serveAll(added);
      if (when === 'is powered on again') {
        await Promise.all(original.map((node) => node[Symbol.asyncDispose]()));
        original = old.map((at) => lan.start(at, args));
      }
      for (const at of [...old, ...added]) reconnect(prefix, at);
      for (const node of original) await logs(node, /takes precedence/);
      await lan.run(4, 'funkctl', 'kv', 'put', 'color', 'blue');
      await lan.expect(5, 'kv get color', /blue/);
      for (const { output } of copy) assert.doesNotMatch(output, /takes precedence/);
    });

  it('moves a vote away from a host that has two of three', async () => {
    await using lan = new Lan(3);
    for (const [at, id] of [
      [1, 'a1'],
      [1, 'a2'],
      [2, 'b'],
    ] as const)
      await lan.serve(at, ['--node-id', id]);
    await lan.expect(2, 'check', THREE_VOTERS);
    await logs(await lan.serve(3, ['--node-id', 'c']), /voters (?=[^,\n]*\bb\b)(?=[^,\n]*\bc\b)/);
    lan.namespaces.unplug(1);
    await lan.expect(2, 'shards', /^b +5000/m);
  });
});
