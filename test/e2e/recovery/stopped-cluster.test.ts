/** Two of three machines lose power, the third is recovered, and the two boot again. Clients list all three. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { IS_SOAK } from '../../budget.ts';
import type { Build } from '../../compat/build.ts';
import { OLDEST_PEER, releasedBuildOrSkip } from '../../compat/released-build.ts';
import { skipWithout } from '../../peers/peer.ts';
import { SpawnedProcess } from '../../support/spawned-process.ts';
import { BUILD, Lan, logs, pressCtrlC } from '../support/lan.ts';
import { addressOf, cutOff, namespaceOf, reconnect, skipWithoutNamespaces } from '../support/network-namespaces.ts';

type Recovery = 'force-new-cluster' | 'restore --replace';

const CLIENTS = fileURLToPath(new URL('../programs/color-clients.js', import.meta.url));
const SURVIVOR = 1;
const LOST = [2, 3];
/** The stopped nodes come first, and are the majority. */
const LISTED = [...LOST, SURVIVOR];
const APPLICATION = 4;
const STOPPED = /takes precedence/;
const SUPERSEDED = /this cluster has stopped .* superseded by cluster/;
/** Longer than the interval at which a client looks for the cluster that it has left. */
const RECHECK_MS = 12_000;

/** Each case takes a minute. */
const RECOVERIES: readonly Recovery[] = IS_SOAK ? ['force-new-cluster', 'restore --replace'] : [];

class Site extends Lan {
  readonly nodes: Map<number, SpawnedProcess> = new Map();
  readonly #isSecured: boolean;

  constructor(isSecured: boolean) {
    super(4);
    this.#isSecured = isSecured;
  }

  launch(at: number, ...extra: string[]): SpawnedProcess {
    const trusted = this.#isSecured ? [] : ['--trusted-clients', `${addressOf(APPLICATION)}/32`];
    const node = this.start(at, [
      '--min-voters',
      '3',
      '--data-dir',
      'data',
      '--node-id',
      `n${at}`,
      ...trusted,
      ...extra,
    ]);
    this.nodes.set(at, node);
    return node;
  }

  node(at: number): SpawnedProcess {
    return this.nodes.get(at) as SpawnedProcess;
  }

  async form(): Promise<void> {
    await logs(this.launch(SURVIVOR, '--bootstrap', ...(this.#isSecured ? ['--secure'] : [])), /state Operational/);
    const token = this.#isSecured ? ['--token', ...(await this.expect(SURVIVOR, 'token create', /fnk1-\S+/))] : [];
    await Promise.all(LOST.map((at) => logs(this.launch(at, ...token), /state Operational/)));
    await this.expect(SURVIVOR, 'check', /1 of 3 voters can fail/);
    await this.paint('old');
    await this.run(SURVIVOR, 'funkctl', 'backup', 'backup');
    if (this.#isSecured) await this.run(SURVIVOR, 'funkctl', 'certificate', 'certs');
  }

  async recover(how: Recovery): Promise<void> {
    const run = (...args: string[]): Promise<string> => this.run(SURVIVOR, 'funknode', ...args);
    await pressCtrlC(this.node(SURVIVOR));
    if (how === 'force-new-cluster') await run('recover', 'force-new-cluster', 'data', '--yes');
    else {
      await run('recover', 'rejoin', 'data', '--yes');
      await run('restore', 'backup', '--data-dir', 'data', '--node-id', 'n1', '--replace');
    }
  }

  async paint(color: string): Promise<void> {
    await this.expect(SURVIVOR, `--endpoint ${addressOf(SURVIVOR)} kv put app/color ${color}`, /^Revision/);
  }

  clients(build: Build, machines: readonly number[] = LISTED): SpawnedProcess {
    const credential = this.#isSecured ? [`${this.home(SURVIVOR)}/.config/funkctl/clusterfunk.json`] : [];
    return this.spawn(APPLICATION, [CLIENTS, build.root, machines.map(addressOf).join(), ...credential]);
  }

  etcdctl(machines: readonly number[], ...args: string[]): SpawnedProcess {
    const urls = machines.map((at) => `${this.#isSecured ? 'https' : 'http'}://${addressOf(at)}:2379`);
    const tls = ['--cacert=certs/ca.crt', '--cert=certs/tls.crt', '--key=certs/tls.key'];
    const command = ['etcdctl', `--endpoints=${urls.join()}`, ...(this.#isSecured ? tls : []), ...args];
    const namespace = namespaceOf(this.namespaces.prefix, APPLICATION);
    const env = { PATH: process.env['PATH'], ETCDCTL_API: '3' };
    return new SpawnedProcess('ip', ['netns', 'exec', namespace, ...command], { cwd: this.home(SURVIVOR), env });
  }

  async expectEtcdctl(machines: readonly number[], args: string, expected: RegExp, exitCode = 0): Promise<void> {
    await using command = this.etcdctl(machines, ...args.split(' '));
    assert.equal(await command.exitCode(30_000), exitCode, command.output);
    assert.match(command.output, expected);
  }
}

/** Waits until every client has seen the color. Only the new cluster has `n1` as its leader and as the only owner. */
async function seeColor(clients: SpawnedProcess, color: string, from: number): Promise<void> {
  const lines = ['read', 'write', 'lock', 'watch'].map((client) => `${client}: ${color}`);
  if (color !== 'old') lines.push('reader: n1 leads, n1 owns', 'named reader: n1 leads, n1 owns');
  for (const line of lines) await logs(clients, new RegExp(`^${line}$`, 'm'), from);
}

async function expectStaleService(site: Site, at: number, build: Build): Promise<void> {
  const funkctl = async (...args: string[]): Promise<string> => {
    const command = site.spawn(SURVIVOR, [build.funkctl, '--endpoint', addressOf(at), ...args]);
    await command.endedOrKilled(30_000);
    return command.output;
  };
  assert.match(await funkctl('kv', 'get', 'app/color'), /has no leader: .* takes precedence/);
  assert.match(await funkctl('status'), STOPPED);
  const { kvs } = JSON.parse(await funkctl('--json', 'kv', 'get', '', '--prefix', '--stale'));
  assert.equal(kvs.find(({ key }: { key: string }) => key === 'app/color').valueBase64, btoa('old'));
  const file = `stopped-${build.manifest.version}.backup`;
  assert.match(await funkctl('backup', file), /no backup was/);
  assert.equal(existsSync(`${site.home(SURVIVOR)}/${file}`), false);
  await funkctl('backup', '--stale', file);
  assert.ok(readFileSync(`${site.home(SURVIVOR)}/${file}`).includes('app/color'));
}

describe('a cluster that was replaced', { skip: skipWithoutNamespaces() || skipWithout('etcdctl') }, () => {
  for (const how of RECOVERIES)
    for (const isSecured of [false, true])
      it(`serves no client when it boots after ${how}, ${isSecured ? 'secured' : 'plain'}`, async (t) => {
        const released = releasedBuildOrSkip(t, OLDEST_PEER);
        if (released === undefined) return;
        const builds = [BUILD, released];
        await using site = new Site(isSecured);
        await site.form();
        const running = builds.map((build) => site.clients(build));
        for (const clients of running) await seeColor(clients, 'old', 0);
        await Promise.all(LOST.map((at) => site.node(at)[Symbol.asyncDispose]()));
        await site.recover(how);
        await logs(site.launch(SURVIVOR), /state Operational/);
        await site.paint('new');
        for (const clients of running) await seeColor(clients, 'new', 0);
        await using runningWatch = site.etcdctl(LISTED, 'watch', 'app/color');

        const bootedAt = running.map(({ output }) => output.length);
        await Promise.all(LOST.map((at) => logs(site.launch(at), STOPPED)));
        const all = [...running, ...builds.map((build) => site.clients(build))];
        await using newWatch = site.etcdctl(LISTED, 'watch', 'app/color');
        const rechecked = sleep(RECHECK_MS);
        for (let round = 0; round < 3; round++) {
          await site.expectEtcdctl(LISTED, 'get app/color', /^new$/m);
          await site.expectEtcdctl(LISTED, `put etcdctl/${round} x`, /^OK$/m);
          await site.expectEtcdctl(LISTED, 'lock printer echo locked', /^locked$/m);
        }
        await site.expectEtcdctl(LOST, 'get app/color', /^Error/m, 1);
        await site.expectEtcdctl(LOST, 'get app/color --consistency=s', /^old$/m);
        await site.expectEtcdctl([2], 'endpoint status', SUPERSEDED);
        await site.expectEtcdctl([2], 'snapshot save stopped.db', /no backup was taken/, 5);
        for (const build of builds) await expectStaleService(site, 2, build);
        await rechecked;

        const paintedAt = all.map(({ output }) => output.length);
        await site.paint('newer');
        for (const watch of [runningWatch, newWatch]) await logs(watch, /^newer$/m);
        for (const [index, clients] of all.entries()) {
          await seeColor(clients, 'newer', paintedAt[index] as number);
          assert.doesNotMatch(clients.output.slice(bootedAt[index] ?? 0), /^\w+: old$|is back/m);
        }
      });

  it('hands the clients that it still serves to its successor when the two meet', async () => {
    await using site = new Site(false);
    await site.form();
    await site.recover('force-new-cluster');
    const cut = { prefix: site.namespaces.prefix, at: SURVIVOR };
    cutOff({ ...cut, hook: 'input', others: LOST });
    await logs(site.launch(SURVIVOR), /state Operational/);
    await site.paint('new');
    const clients = site.clients(BUILD);
    await seeColor(clients, 'old', 0);
    await logs(clients, /^stale read: old$/m);
    reconnect(cut.prefix, cut.at);
    await seeColor(clients, 'new', 0);
    await logs(clients, /^stale read: new$/m);
    const late = site.clients(BUILD);
    await seeColor(late, 'new', 0);
    assert.doesNotMatch(late.output, /: old$/m);
    for (let round = 0; round < 5; round++)
      assert.match(await site.run(APPLICATION, 'funkctl', 'kv', 'get', 'app/color', '--stale'), /new/);
    assert.match(await site.run(2, 'funkctl', 'step-down'), STOPPED);
    await site.expectEtcdctl(LISTED, 'lock printer echo locked', /^locked$/m);
    // A client that has no other endpoint learns the cause.
    const stranded = site.clients(BUILD, LOST);
    await logs(stranded, /^read: failed with .*superseded by cluster/m);
    await logs(stranded, /^lock: failed with/m);
    await logs(stranded, /^stale read: old$/m);
    assert.doesNotMatch(stranded.output, /^\w+: old$/m);
    await site.node(SURVIVOR)[Symbol.asyncDispose]();
    assert.match(await site.run(APPLICATION, 'funkctl', 'status'), STOPPED);
  });
});
