/** Tests `ownShards` and the `Own` stream against real `funknode` programs (ownership.md 9.1). */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client, type ClientDuplexStream, credentials, type StatusObject, status } from '@grpc/grpc-js';
import { loadProtos } from '../../../src/api/management/protos.ts';
import { type ConnectOptions, logIn, type OwnedShards, type OwnShardsHooks, ownShards } from '../../../src/client.ts';
import type { ShardGroup__Output } from '../../../src/gen/funk/v1/ShardGroup.ts';
import type { OwnRequest } from '../../../src/gen/funk/v1/OwnRequest.ts';
import type { OwnResponse__Output } from '../../../src/gen/funk/v1/OwnResponse.ts';
import { FunkNode, formatEndpoint } from '../../../src/index.ts';
import { IS_SOAK } from '../../budget.ts';
import { freePort } from '../../support/ports.ts';
import { until } from '../../support/until.ts';
import { E2E_TIMEOUT_MS, freshClusterName, type NodeProcess, Scratch } from '../support/node-process.ts';
import { adminEnvironment, funkctlAsAdmin, securedStart } from '../support/secured-start.ts';

const SHARDS = 8;
const WAIT = { timeoutMs: E2E_TIMEOUT_MS };
const SOAK_ONLY = { skip: !IS_SOAK && 'runs in the soak' };
const SILENT: OwnShardsHooks['logger'] & object = { log: () => undefined, child: () => SILENT };

/** Nodes and their applications. Two applications that own a shard at the same time fail the test. */
class Site implements AsyncDisposable {
  readonly scratch: Scratch = new Scratch();
  readonly #cluster: string = freshClusterName();
  readonly #applications: OwnedShards[] = [];
  readonly #overlaps: Set<number> = new Set();
  readonly #checks: NodeJS.Timeout = setInterval(() => {
    for (let shard = 0; shard < SHARDS; shard++)
      // An owner that is found again afterward was the owner in between.
      if (this.#owners(shard).filter((owner) => owner.owns(shard)).length > 1) this.#overlaps.add(shard);
  }, 2);

  start(id: string, ...args: readonly string[]): NodeProcess {
    const common = ['--shards', String(SHARDS), '--flap-hold', '0s'];
    const env = adminEnvironment(this.scratch);
    return this.scratch.start({ id, cluster: this.#cluster, args: [...common, ...args], env });
  }

  async join(id: string, first: NodeProcess, ...args: readonly string[]): Promise<NodeProcess> {
    return this.start(id, '--join', await first.endpoint('ep.serf'), '--role', 'non-voter', '--wait-for-app', ...args);
  }

  async attach(node: NodeProcess, hooks: OwnShardsHooks = {}, options: ConnectOptions = {}): Promise<OwnedShards> {
    const application = await ownShards(await addressOf(node), { logger: SILENT, ...hooks }, { ...WAIT, ...options });
    this.#applications.push(application);
    return application;
  }

  async funkctl(node: NodeProcess, ...words: readonly string[]): Promise<string> {
    const { out, err } = await funkctlAsAdmin(this.scratch, node, ...words);
    return out + err;
  }

  #owners(shard: number): OwnedShards[] {
    return this.#applications.filter((application) => application.owns(shard));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#checks);
    await this.scratch[Symbol.asyncDispose]();
    await Promise.all(this.#applications.map((application) => application.close()));
    assert.deepEqual([...this.#overlaps], [], 'these shards had two owners');
  }
}

/** A hand-written client. It renews its lease until `renews` is cleared, and does nothing else. */
class RawApplication implements Disposable {
  readonly responses: OwnResponse__Output[] = [];
  readonly ended: Promise<StatusObject>;
  readonly stream: ClientDuplexStream<OwnRequest, OwnResponse__Output>;
  renews = true;
  readonly #client: Client;

  constructor(address: string, first: OwnRequest = { renew: {} }) {
    const { path, requestSerialize, responseDeserialize } = loadProtos().ownership.Own;
    this.#client = new Client(address, credentials.createInsecure());
    this.stream = this.#client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, {
      deadline: Date.now() + E2E_TIMEOUT_MS,
    });
    this.stream.on('error', () => undefined);
    this.ended = new Promise((resolve) => this.stream.on('status', resolve));
    this.stream.on('data', (response: OwnResponse__Output) => {
      this.responses.push(response);
      if (response.lease) setTimeout(() => this.renews && this.stream.write({ renew: {} }), 50);
    });
    this.stream.write(first);
  }

  async received(kind: 'acquire' | 'release'): Promise<ShardGroup__Output[]> {
    await until(kind, () => this.responses.some((response) => response[kind]), E2E_TIMEOUT_MS);
    return this.responses.flatMap((response) => response[kind]?.groups ?? []);
  }

  [Symbol.dispose](): void {
    this.renews = false;
    this.stream.cancel();
    this.#client.close();
  }
}

function addressOf(node: NodeProcess): Promise<string> {
  return node.endpoint('ep.clusterfunk.management');
}

function owned(application: OwnedShards, shardCount: number = application.count): number[] {
  return Array.from({ length: shardCount }, (_, shard) => shard).filter((one) => application.owns(one, { shardCount }));
}

async function untilOwned(...shares: readonly (readonly [OwnedShards, number])[]): Promise<void> {
  const counts = (): string => shares.map(([application]) => owned(application).length).join();
  const expected = shares.map(([, count]) => count).join();
  await until(`shares of ${expected}`, () => counts() === expected || counts(), E2E_TIMEOUT_MS);
}

/** Hooks that keep a counter for each shard, and hand it over with the shard. */
function counting(counters: Map<number, number>, events: string[] = []): OwnShardsHooks {
  return {
    onAcquire: async ({ shards }) => {
      for (const { shard, state } of shards) counters.set(shard, (state?.[0] ?? 0) + 1);
    },
    onRelease: async (shards, _deadlineMs, { handOver }) => {
      events.push('released');
      for (const shard of shards) {
        handOver(shard, Uint8Array.of(counters.get(shard) ?? 0));
        counters.delete(shard);
      }
    },
    onLost: ({ reason }) => events.push(reason),
  };
}

describe('an application beside the program', () => {
  it('owns shards only while it is attached, finishes its work before they move, and hands over their state', async () => {
    await using site = new Site();
    const n1 = site.start('n1', '--bootstrap', '--lease', '3s');
    const n2 = await site.join('n2', n1);
    const first = new Map<number, number>();
    const second = new Map<number, number>();
    const a = await site.attach(n1, counting(first));
    await untilOwned([a, SHARDS]);
    await until('a warning', async () => /No application is attached to n2/u.test(await site.funkctl(n1, 'check')));
    await assert.rejects(site.attach(n1, {}, { timeoutMs: 1_000 }), { reason: 'FUNK_ALREADY_ATTACHED' });

    const ownerships = owned(a).map((shard) => a.owns(shard));
    const holds = ownerships.map((ownership) => ownership?.hold());
    const b = await site.attach(n2, counting(second));
    await untilOwned([a, SHARDS / 2]);
    assert.deepEqual(owned(b), [], 'held shards do not move');
    for (const release of holds) release?.();
    await untilOwned([b, SHARDS / 2]);
    assert.deepEqual([...second.values()], [2, 2, 2, 2]);
    for (const shard of owned(b)) {
      assert.ok((b.owns(shard)?.epoch ?? 0) > (ownerships[shard]?.epoch ?? 0));
      assert.equal(ownerships[shard]?.signal.aborted, true);
    }

    await b.close();
    assert.deepEqual([owned(b), second.size], [[], 0]);
    await untilOwned([a, SHARDS]);
    assert.deepEqual([...first.values()].sort(), [1, 1, 1, 1, 3, 3, 3, 3]);
  });

  it('loses its shards when its node freezes, and attaches again after a restart', async () => {
    await using site = new Site();
    const ports = ['--management-endpoint', `127.0.0.1:${await freePort()}`, '--wait-for-app'];
    const node = site.start('n1', '--bootstrap', ...ports);
    const events: string[] = [];
    const application = await site.attach(node, counting(new Map(), events));
    await untilOwned([application, SHARDS]);
    const before = application.owns(0);
    node.signal('SIGSTOP');
    await once(before?.signal as AbortSignal, 'abort', { signal: AbortSignal.timeout(E2E_TIMEOUT_MS) });
    assert.deepEqual([owned(application), events.at(-1)], [[], 'leaseLost']);
    await node[Symbol.asyncDispose]();
    site.start('n1', ...ports);
    await untilOwned([application, SHARDS]);
    assert.equal(events.at(-1), 'released');
    assert.ok((application.owns(0)?.epoch ?? 0) > (before?.epoch ?? Number.POSITIVE_INFINITY));
  });

  it('stays attached if it is paused together with its node, and resumes last (O-42)', SOAK_ONLY, async () => {
    await using site = new Site();
    const node = site.start('n1', '--bootstrap', '--wait-for-app');
    using application = new RawApplication(await addressOf(node));
    await application.received('acquire');
    application.renews = false;
    await sleep(300);
    node.signal('SIGSTOP');
    await sleep(3_500);
    node.signal('SIGCONT');
    await sleep(200);
    application.stream.write({ renew: {} });
    assert.equal(await Promise.race([application.ended, sleep(1_500)]), undefined);
  });

  it('is detached with the reason if it hangs, misses a release, or breaks the protocol', async () => {
    await using site = new Site();
    const n1 = site.start(
      'n1',
      '--bootstrap',
      '--wait-for-app',
      '--release-timeout',
      '1s',
      '--lease',
      IS_SOAK ? '8s' : '2s',
    );
    const address = await addressOf(n1);
    const cases: readonly (readonly [
      status,
      RegExp,
      (application: RawApplication, all: ShardGroup__Output[]) => unknown,
    ])[] = [
      [status.FAILED_PRECONDITION, /has not renewed its lease/u, (one) => Object.assign(one, { renews: false })],
      [status.FAILED_PRECONDITION, /--release-timeout/u, ({ stream }) => stream.write({ leave: {} })],
      [status.INVALID_ARGUMENT, /message is empty/u, ({ stream }) => stream.write({})],
      [status.INVALID_ARGUMENT, /had not asked/u, ({ stream }, groups) => stream.write({ released: { groups } })],
      [status.INVALID_ARGUMENT, /load/u, ({ stream }) => stream.write({ load: { loads: { 1: Number.NaN } } })],
      [
        status.INVALID_ARGUMENT,
        /at most 262144 items/u,
        ({ stream }) => stream.write({ released: { groups: [{ shards: Array.from({ length: 600_000 }, () => 0) }] } }),
      ],
      [
        status.RESOURCE_EXHAUSTED,
        /larger than max/u,
        ({ stream }) => stream.write({ released: { groups: [{ states: { 0: Buffer.alloc(5 << 20) } }] } }),
      ],
    ];
    let epoch = 0;
    for (const [code, reason, misbehave] of cases.slice(0, IS_SOAK ? cases.length : 1)) {
      using application = new RawApplication(address);
      const groups = await application.received('acquire');
      assert.ok(groups[0]?.shards.length === SHARDS && groups[0].epoch > epoch, 'each gets new tokens');
      epoch = groups[0].epoch;
      misbehave(application, groups);
      const ended = await application.ended;
      assert.match(ended.details, reason);
      assert.equal(ended.code, code);
    }
    using rude = new RawApplication(address, { leave: {} });
    assert.match((await rude.ended).details, /first message must be a renewal/u);
  });

  it('releases its shards when the only node stops, and regains them after its own restart', SOAK_ONLY, async () => {
    await using site = new Site();
    const node = site.start('n1', '--bootstrap', '--wait-for-app', '--restart-grace', '5m', '--lease', '3s');
    const first = await site.attach(node);
    await untilOwned([first, SHARDS]);
    await first.close();
    const events: string[] = [];
    await untilOwned([await site.attach(node, counting(new Map(), events)), SHARDS]);
    const idle = await site.join('n2', node, '--no-shards');
    await assert.rejects(site.attach(idle), /--no-shards/u);
    node.signal('SIGTERM');
    assert.equal(await node.exitCode(E2E_TIMEOUT_MS), 0);
    assert.deepEqual(events, ['released']);
  });

  it('gets no shards for a while if it keeps crashing, even on the leader', SOAK_ONLY, async () => {
    await using site = new Site();
    const n1 = site.start('n1', '--bootstrap', '--wait-for-app', '--flap-hold', '10m');
    const steady = await site.attach(await site.join('n2', n1));
    for (let crash = 0; crash < 2; crash++) {
      await untilOwned([steady, SHARDS]);
      using crashing = new RawApplication(await addressOf(n1));
      await crashing.received('acquire');
    }
    await untilOwned([steady, SHARDS]);
    using held = new RawApplication(await addressOf(n1));
    await until('the reason', () => held.responses.some(({ lease }) => lease?.waitingFor.includes('--flap-hold')));
    assert.ok(!held.responses.some(({ acquire }) => acquire));
  });

  for (const preparesForResize of [false, true])
    it(`is ${preparesForResize ? '' : 'not '}sent the new set of a resize with prepares_for_resize ${preparesForResize}`, async () => {
      await using site = new Site();
      const n1 = site.start('n1', '--bootstrap', '--wait-for-app');
      using application = new RawApplication(await addressOf(n1), { renew: { preparesForResize } });
      const { responses, stream } = application;
      stream.on('data', ({ release }: OwnResponse__Output) => release && stream.write({ released: release }));
      const sets = (): string =>
        responses
          .flatMap(({ acquire }) => acquire?.groups.map((one) => `${one.shards.length} of ${one.shardCount}`) ?? [])
          .join();
      await application.received('acquire');
      await site.funkctl(n1, 'shards', 'resize', '5');
      await until('the new layout', () => responses.some(({ layout }) => layout?.nextShardCount === 5), E2E_TIMEOUT_MS);
      await site.funkctl(n1, 'shards', 'resize', '--done');
      await until('the last layout', () => responses.some(({ layout }) => layout?.shardCount === 5), E2E_TIMEOUT_MS);
      const expected = preparesForResize ? '8 of 8,5 of 5,5 of 5' : '8 of 8,5 of 5';
      await until(expected, () => sets() === expected || sets(), E2E_TIMEOUT_MS);
      stream.write({ leave: {} });
      assert.equal((await application.ended).code, status.OK);
      assert.equal(sets(), expected);
    });

  it('is refused by an embedded node', async () => {
    const options = { clusterName: freshClusterName(), interface: '127.0.0.1', inMemory: true, bootstrap: true };
    await using node = new FunkNode({ ...options, thread: 'caller' });
    await node.start();
    await node.ready(WAIT);
    const address = formatEndpoint(node.endpoints('clusterfunk.management').get(node.id) ?? { host: '', port: 0 });
    await assert.rejects(ownShards(address), /embedded in an application/u);
  });

  it(
    'follows a resize of 20,000 shards, reports load, and counts as the heartbeat of --app-check',
    SOAK_ONLY,
    async () => {
      await using site = new Site();
      const n1 = site.start('n1', '--bootstrap', '--app-check', 'heartbeat', '--app-check-interval', '500ms');
      const counters = new Map<number, number>();
      const a = await site.attach(n1, counting(counters));
      const b = await site.attach(await site.join('n2', n1, '--thread', 'own'), counting(counters));
      await untilOwned([a, SHARDS / 2], [b, SHARDS / 2]);
      await site.funkctl(n1, 'shards', 'set', '--balance', 'load');
      const [hot = 0] = owned(b);
      await until('the load', async () => {
        b.reportLoad(hot, 1_000);
        return ((await (await n1.client()).load()).hottest[0]?.shard ?? -1) === hot;
      });
      await site.funkctl(n1, 'shards', 'set', '--balance', 'count');
      await site.funkctl(n1, 'shards', 'resize', '20000');
      await until('the new set', () => [a, b].every((one) => owned(one, 20_000).length === 10_000));
      const [kept = 0] = owned(a, 20_000);
      const ownership = a.owns(kept, { shardCount: 20_000 });
      assert.deepEqual([a.count, a.nextCount, owned(a).length], [SHARDS, 20_000, SHARDS / 2]);
      await site.funkctl(n1, 'shards', 'resize', '--done');
      await untilOwned([a, 10_000], [b, 10_000]);
      assert.ok(ownership?.signal.aborted && (a.owns(kept)?.epoch ?? 0) > ownership.epoch);
      await b.close();
      await untilOwned([a, 20_000]);
    },
  );

  it(
    'hands over 12 MiB of state when its node stops, and keeps its shards for --restart-grace',
    SOAK_ONLY,
    async () => {
      await using site = new Site();
      const n1 = site.start(
        'n1',
        '--bootstrap',
        '--wait-for-app',
        '--restart-grace',
        '30s',
        '--shards',
        '24',
        '--lease',
        '3s',
      );
      const sizes: number[] = [];
      const a = await site.attach(n1, {
        onAcquire: async ({ shards }) => void sizes.push(...shards.flatMap(({ state }) => state?.length ?? [])),
      });
      const port = ['--management-endpoint', `127.0.0.1:${await freePort()}`];
      const reserved = await site.join('n2', n1, ...port, '--restart-grace', '30s');
      const b = await site.attach(reserved, {
        onRelease: async (shards, _, { handOver }) => {
          for (const shard of shards) handOver(shard, new Uint8Array(1 << 20));
        },
      });
      await untilOwned([a, 12], [b, 12]);
      const before = owned(b);
      reserved.signal('SIGTERM');
      assert.equal(await reserved.exitCode(E2E_TIMEOUT_MS), 0);
      const draining = await site.join('n2', n1, ...port);
      await untilOwned([b, 12]);
      assert.deepEqual([owned(b), sizes], [before, []]);
      draining.signal('SIGTERM');
      await untilOwned([a, 24]);
      assert.deepEqual(
        sizes,
        Array.from(before, () => 1 << 20),
      );
    },
  );

  it('needs the permission to operate on a secured cluster, and is detached when it loses it', SOAK_ONLY, async () => {
    await using site = new Site();
    const node = site.start('n1', '--secure', '--wait-for-app');
    const { credentials: root } = await securedStart(site.scratch, node);
    node.credentials = root;
    const admin = await node.client();
    const as = async (user: string, role: string): Promise<ConnectOptions> => {
      const { token } = await admin.createToken({ user, roles: [role] });
      return { credentials: await logIn(await addressOf(node), token) };
    };
    await assert.rejects(site.attach(node, {}, await as('reader', 'funknode-read')), { status: 'PERMISSION_DENIED' });
    const logged: string[] = [];
    const logger = { ...SILENT, log: (...[, , { text }]: Parameters<typeof SILENT.log>) => logged.push(String(text)) };
    const application = await site.attach(node, { logger }, await as('worker', 'funknode-operate'));
    await untilOwned([application, SHARDS]);
    await admin.changeUser('worker', { change: 'delete' });
    await untilOwned([application, 0]);
    await until(() => logged.some((text) => text.includes('detached')));
  });

  it('waits for a secured cluster to regain its quorum', async () => {
    await using site = new Site();
    const node = site.start('n1', '--secure', '--wait-for-app', '--min-voters', '3');
    const { credentials: root, token } = await securedStart(site.scratch, node);
    node.credentials = root;
    const join = ['--join', await node.endpoint('ep.serf'), '--token', token, '--no-shards'];
    const others = ['n2', 'n3'].map((id) => site.start(id, ...join));
    const admin = await node.client();
    const { token: login } = await admin.createToken({ user: 'worker', roles: ['funknode-operate'] });
    const worker = await logIn(await addressOf(node), login);
    const status = (): Promise<string> => site.funkctl(node, 'status');
    await until('three voters', async () => /Voters: +3/.test(await status()), E2E_TIMEOUT_MS);
    for (const other of others) other.signal('SIGSTOP');
    await until('no leader', async () => (await admin.status()).status.leaderId === '', E2E_TIMEOUT_MS);
    const application = await site.attach(node, {}, { credentials: worker, timeoutMs: 1_000 });
    assert.deepEqual(owned(application, SHARDS), []);
    for (const other of others) other.signal('SIGCONT');
    await untilOwned([application, SHARDS]);
  });
});
