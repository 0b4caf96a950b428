/** Takes secured processes through routine operations: replacements, renewals, an upgrade, and a month of uptime. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { it, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { portKindAt } from '../../../src/client.ts';
import { gossipKind } from '../../../src/io/transport/port-kind.ts';
import { type Build, openBuild } from '../../compat/build.ts';
import { NodeRun, run, scratchFolder } from '../../compat/program-runs.ts';
import { CA, type Issued, issue, leafFor } from '../../io/tls/openssl-authority.ts';
import { programPath, skipWithout } from '../../peers/peer.ts';
import { freePort } from '../../support/ports.ts';
import { until } from '../../support/until.ts';
import { ROOT } from '../../tools/source-tree.ts';
import { E2E_TIMEOUT_MS, freshClusterName } from '../support/node-process.ts';

const BUILD = openBuild(process.env['TESTED_BUILD'] ?? ROOT);
const OPTIONS = { skip: skipWithout('openssl') || skipWithout('etcdctl') };
const WORKER = ['--role', 'non-voter'];

class Site {
  build: Build = BUILD;
  env: Readonly<Record<string, string>> = {};
  readonly #test: TestContext;
  readonly #directory: string = scratchFolder();
  readonly #ca: Issued = issue(this.#directory, 'ca', { extensions: CA });
  readonly #root: Issued = issue(this.#directory, 'root', { by: this.#ca, extensions: leafFor('clientAuth') });
  readonly #common: string[] = ['--cluster-name', freshClusterName(), '--encrypt', randomBytes(32).toString('base64')];
  readonly #clientPorts: Map<NodeRun, number> = new Map();

  constructor(test: TestContext) {
    this.#test = test;
  }

  /** Writes a certificate with a new key, replacing the files of that name. */
  issue(file: string, commonName: string = file): Issued {
    return issue(this.#directory, file, { by: this.#ca, subject: `/CN=${commonName}` });
  }

  async start(
    name: string,
    { certFile, keyFile }: Issued = this.issue(name),
    extra: readonly string[] = [],
  ): Promise<NodeRun> {
    const [first] = this.#clientPorts.keys();
    const port = await freePort();
    const node = await NodeRun.create(this.build, name, [
      ...this.#common,
      ...[
        '--shards',
        '16',
        '--replacement-timeout',
        '5s',
        '--raft-profile',
        'steady',
        '--client-endpoint',
        `127.0.0.1:${port}`,
      ],
      ...['--ca-file', this.#ca.certFile, '--cert-file', certFile, '--key-file', keyFile],
      ...['--data-dir', join(this.#directory, name), ...(first ? ['--join', first.gossip] : []), ...extra],
    ]);
    node.isSecured = true;
    node.env = this.env;
    this.#clientPorts.set(node, port);
    this.#test.after(() => node.stop('SIGKILL'));
    node.start(first ? [] : ['--bootstrap']);
    return node;
  }

  async join(...args: Parameters<Site['start']>): Promise<NodeRun> {
    const node = await this.start(...args);
    await this.untilWrites(node);
    return node;
  }

  async voters(files?: Issued): Promise<[NodeRun, NodeRun, NodeRun]> {
    const n1 = await this.join('n1', files);
    const others = await Promise.all([this.join('n2', files), this.join('n3', files)]);
    await this.untilThreeVote(n1);
    return [n1, ...others];
  }

  async wipe(node: NodeRun): Promise<void> {
    await node.stop();
    rmSync(join(this.#directory, node.name), { recursive: true, force: true });
  }

  async funkctl(node: NodeRun, ...args: string[]): Promise<string> {
    const { certFile, keyFile } = this.#root;
    const tls = ['--ca-file', this.#ca.certFile, '--cert-file', certFile, '--key-file', keyFile];
    const { code, out, err } = await run(node.build.funkctl, ['--endpoint', node.management, ...tls, ...args]);
    assert.equal(code, 0, err);
    return out;
  }

  async etcdctl(node: NodeRun, ...args: string[]): Promise<string> {
    const tls = ['--cacert', this.#ca.certFile, '--cert', this.#root.certFile, '--key', this.#root.keyFile];
    const all = [
      '--endpoints',
      `https://127.0.0.1:${this.#clientPorts.get(node)}`,
      '--command-timeout=20s',
      ...tls,
      ...args,
    ];
    return (await promisify(execFile)(programPath('etcdctl') as string, all, { timeout: E2E_TIMEOUT_MS })).stdout;
  }

  async untilWrites(node: NodeRun): Promise<void> {
    await node.ready(E2E_TIMEOUT_MS);
    await until(
      `${node.name} writes`,
      () => this.etcdctl(node, 'put', 'k', 'v').then(() => true, String),
      E2E_TIMEOUT_MS,
    );
  }

  untilThreeVote(node: NodeRun): Promise<void> {
    const hasThree = (list: string): boolean | string => list.match(/false$/gm)?.length === 3 || list;
    return until('three nodes vote', () => this.etcdctl(node, 'member', 'list').then(hasThree, String), E2E_TIMEOUT_MS);
  }
}

function untilLogged(node: NodeRun, text: string): Promise<void> {
  return until(`${node.name} logs "${text}"`, () => node.log.includes(text) || node.log, E2E_TIMEOUT_MS);
}

for (const order of ['before', 'after'])
  it(
    `etcdctl replaces a member that keeps its certificate, with "member add" ${order} the start`,
    OPTIONS,
    async (t) => {
      const site = new Site(t);
      const [n1, n2] = await site.voters();
      const [, id = ''] = /^(\w+), started, n2,/m.exec(await site.etcdctl(n1, 'member', 'list')) ?? [];
      await site.etcdctl(n1, 'member', 'remove', id);
      await site.wipe(n2);
      if (order === 'after') {
        n2.start();
        await until(
          'n2 is a learner',
          async () => (await site.etcdctl(n1, 'member', 'list')).includes('n2'),
          E2E_TIMEOUT_MS,
        );
      }
      const add = ['member', 'add', 'n2', `--peer-urls=https://127.0.0.1:${n2.ports.raft}`];
      assert.match(await site.etcdctl(n1, ...add), /ETCD_INITIAL_CLUSTER=.*n2=https/);
      if (order === 'before') n2.start();
      await site.untilWrites(n2);
      await site.untilThreeVote(n1);
      await assert.rejects(site.etcdctl(n1, ...add), /Peer URLs already exists/);
    },
  );

it('the probes that follow a refused join are not reported as unencrypted gossip', OPTIONS, async (t) => {
  const node = await new Site(t).join('n1');
  const at = { host: '127.0.0.1', port: node.ports.serf };
  await gossipKind(at);
  await portKindAt(at);
  await node.stop();
  assert.doesNotMatch(node.log, /dropped/);
});

it('listeners and memory stay level for a month', OPTIONS, async (t) => {
  const site = new Site(t);
  site.env = { NODE_OPTIONS: `--expose-gc --import=${new URL('../../programs/fast-timers.js', import.meta.url)}` };
  const voters = await site.voters();
  const [n1, n2] = voters;
  site.env = {};
  const usage = ({ log }: NodeRun): number[][] =>
    [...log.matchAll(/day (\d+): (\d+) listeners, (\d+) bytes/g)].map((match) => match.slice(1).map(Number));
  const lowest = (node: NodeRun, column: number): number =>
    Math.min(
      ...usage(node)
        .slice(-4)
        .map((row) => row[column] as number),
    );
  const today = (): number => usage(n1).at(-1)?.[0] ?? 0;
  const operate = async (days: number): Promise<{ listeners: number; bytes: number }[]> => {
    for (const end = today() + days; today() < end;) {
      const worker = await site.join('w', undefined, WORKER);
      const tomorrow = today() + 1;
      site.issue('n2');
      await site.funkctl(n2, 'reload');
      await site.funkctl(n1, 'node', 'rm', 'w');
      await site.wipe(worker);
      assert.doesNotMatch(worker.log, /failed to write/);
      await untilLogged(n1, `day ${tomorrow}:`);
    }
    await untilLogged(n1, `day ${today() + 4}:`);
    return voters.map((node) => ({ listeners: lowest(node, 1), bytes: lowest(node, 2) }));
  };
  const before = await operate(20);
  const after = await operate(30);
  t.diagnostic(JSON.stringify({ before, after }));
  for (const [at, { listeners, bytes }] of before.entries()) {
    // The margins allow for a few more open connections, and for compiled code.
    assert((after[at]?.listeners as number) < listeners + 300, 'the listeners grew');
    assert((after[at]?.bytes as number) < bytes * 1.1, 'the memory grew');
  }
  for (const { log } of voters) assert.doesNotMatch(log, /MaxListenersExceededWarning|failed to write/);
});
