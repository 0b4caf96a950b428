/** Restores a backup on spare machines of the same LAN, while the cluster that it came from keeps running. */
import assert from 'node:assert/strict';
import { cpSync, mkdirSync, writeFileSync } from 'node:fs';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { SpawnedProcess } from '../../support/spawned-process.ts';
import { BUILD, Lan, logs, pressCtrlC } from '../support/lan.ts';
import { addressOf, skipWithoutNamespaces } from '../support/network-namespaces.ts';

const WRITER = fileURLToPath(new URL('../programs/steady-writer.js', import.meta.url));
const VOTERS = [1, 2, 3];
const SPARES = [4, 5, 6];
const NON_VOTER = 7;
/** Longer than a client waits before it follows another cluster. */
const OUTAGE_MS = 40_000;
const STOPPED = /takes precedence|has stopped:/;

class Site extends Lan {
  readonly nodes: Map<number, SpawnedProcess> = new Map();
  readonly #discovery: string;
  readonly #isSecured: boolean;

  constructor(discovery: '--zeroconf' | '--join', isSecured: boolean) {
    super(7);
    this.#discovery = discovery;
    this.#isSecured = isSecured;
  }

  /** Each `--join` list has one address that the other cluster has reused. */
  launch(at: number, extra: readonly string[] = []): SpawnedProcess {
    const join = (SPARES.includes(at) ? [...SPARES, 3] : [...VOTERS, 4]).map(addressOf).join();
    const joining = extra.includes('--bootstrap') ? [] : ['--join', join];
    const discovery = this.#discovery === '--join' ? joining : ['--zeroconf'];
    const role = at === NON_VOTER ? ['--role', 'non-voter'] : ['--min-voters', '3'];
    const common = ['--log-format', 'text', '--data-dir', 'data', '--node-id', `n${at > 3 && at < 7 ? at - 3 : at}`];
    const node = this.spawn(at, [BUILD.funknode, ...discovery, ...role, ...common, ...extra]);
    this.nodes.set(at, node);
    return node;
  }

  node(at: number): SpawnedProcess {
    return this.nodes.get(at) as SpawnedProcess;
  }

  async startProduction(extra: readonly string[] = []): Promise<void> {
    const first = ['--bootstrap', ...extra, ...(this.#isSecured ? ['--secure'] : [])];
    await logs(this.launch(1, first), /state Operational/);
    const token = this.#isSecured ? ['--token', ...(await this.expect(1, 'token create', /fnk1-\S+/))] : [];
    await Promise.all([2, 3, NON_VOTER].map((at) => logs(this.launch(at, token), /state Operational/)));
    await this.expect(1, 'check', /1 of 3 voters can fail/);
    await this.run(1, 'funkctl', 'kv', 'put', 'color', 'green');
    await this.run(1, 'funkctl', 'backup', 'backup');
    await this.run(1, 'funkctl', 'kv', 'put', 'color', 'blue');
  }

  /** The copy has production's node IDs and certificates, so nothing but the restore tells them apart. */
  async startCopy({ replaces = false }: { readonly replaces?: boolean } = {}): Promise<void> {
    const backup = `${this.home(1)}/backup`;
    const source = replaces
      ? [backup, '--replace']
      : [await this.backUpCopyOf(1, backup), '--cluster-name', 'clusterfunk'];
    const peers = `${this.home(1)}/peers.json`;
    writeFileSync(peers, '["n1", "n2", "n3"]');
    for (const at of SPARES) {
      mkdirSync(`${this.home(at)}/data`, { recursive: true, mode: 0o700 });
      if (this.#isSecured) cpSync(`${this.home(at - 3)}/data/tls`, `${this.home(at)}/data/tls`, { recursive: true });
      const args = [...source, '--data-dir', 'data', '--node-id', `n${at - 3}`, '--peers', peers];
      await logs(this.spawn(at, [BUILD.funknode, 'restore', ...args]), /of the new cluster/);
    }
    await Promise.all(SPARES.map((at) => logs(this.launch(at, []), /state Operational/)));
  }

  async expectColor(at: number, color: RegExp): Promise<void> {
    // The first machine has the credential, but is not a member of the copy.
    await this.expect(this.#isSecured ? 1 : at, `--endpoint ${addressOf(at)} kv get color`, color);
  }
}

describe('a restore drill', { skip: skipWithoutNamespaces() }, () => {
  for (const discovery of ['--zeroconf', '--join'] as const)
    for (const isSecured of [false, true])
      it(`costs ${isSecured ? 'secured' : 'plain'} production nothing with ${discovery}`, async () => {
        await using site = new Site(discovery, isSecured);
        await site.startProduction();
        const credential = isSecured ? [`${site.home(1)}/.config/funkctl/clusterfunk.json`] : [];
        const writer = site.spawn(1, [WRITER, [NON_VOTER, ...VOTERS, 4].map(addressOf).join(), ...credential]);
        const writes = (): Promise<unknown> =>
          Promise.all([/^written\/kv/m, /^written\/recipe/m].map((line) => logs(writer, line, writer.output.length)));
        await writes();
        await site.startCopy();
        await site.expect(
          1,
          'check',
          /WARNING +progress: The clusters \S+ \(this one\).* \(at 10\.91\.0\.[456].*rejoin/,
        );
        await site.expectColor(4, /green/);
        await site.expectColor(NON_VOTER, /blue/);
        assert.doesNotMatch(writer.output, /failed/);

        const leader = Number((await site.expect(1, 'members', /^n(\d) +Leader/m))[1]);
        await site.node(leader)[Symbol.asyncDispose]();
        await site.expectColor(NON_VOTER, /blue/);
        await logs(site.launch(leader), /state Operational/);

        await Promise.all(VOTERS.map((at) => site.node(at)[Symbol.asyncDispose]()));
        await sleep(OUTAGE_MS / 2);
        await pressCtrlC(site.node(NON_VOTER));
        site.launch(NON_VOTER);
        await sleep(OUTAGE_MS / 2);
        for (const at of VOTERS) site.launch(at);
        await writes();
        await site.expect(1, 'shards', /^n7 +2500/m);
        await site.expectColor(NON_VOTER, /blue/);
        await site.expectColor(4, /green/);

        await writer[Symbol.asyncDispose]();
        const stored = (await site.run(1, 'funkctl', 'kv', 'get', 'written/', '--prefix', '--keys-only')).split('\n');
        assert.deepEqual(
          writer.output.match(/^written.*/gm)?.filter((key) => !stored.includes(key)),
          [],
        );
        assert.doesNotMatch(writer.output, /now uses the new cluster/);
        for (const { output } of site.nodes.values()) assert.doesNotMatch(output, STOPPED);
      });

  it('stops production with --replace, and its non-voter follows', async () => {
    await using site = new Site('--zeroconf', true);
    await site.startProduction();
    await site.startCopy({ replaces: true });
    for (const at of VOTERS) await logs(site.node(at), STOPPED);
    await Promise.all(VOTERS.map((at) => site.node(at)[Symbol.asyncDispose]()));
    await site.expectColor(NON_VOTER, /green/);
  });

  it('makes a secured staging cluster with --cluster-name, which has its own CA', async () => {
    await using site = new Site('--zeroconf', true);
    await site.startProduction();
    const staging = ['--cluster-name', 'staging', '--data-dir', 'staging'];
    const restore = (...args: string[]): Promise<string> =>
      site.run(4, 'funknode', 'restore', `${site.home(1)}/backup`, ...staging, ...args);
    assert.match(await restore('--replace'), /another name cannot replace "clusterfunk"/);
    assert.match(await restore('--cluster-name', 'a b'), /"a b" is not a cluster name/);
    assert.match(await restore(), /start its nodes with --cluster-name staging/);
    await site.serve(4, [...staging, '--secure']);
    await site.run(4, 'funknode', 'recover', 'admin', 'staging');
    await site.serve(5, [...staging, '--token', ...(await site.expect(4, 'token create', /fnk1-\S+/))]);
    await site.expect(4, `--cluster-name staging --endpoint ${addressOf(5)} kv get color`, /green/);
    assert.match(await site.run(1, 'funkctl', '--endpoint', addressOf(4), 'status'), /you have no credential/);
    await site.expect(1, 'check', /OK +progress/);
    await site.expectColor(NON_VOTER, /blue/);
  });
});
