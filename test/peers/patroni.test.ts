/** Runs two PostgreSQL servers under Patroni, which keeps its leader lock in etcd or in funknode. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { chownSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { budget } from '../budget.ts';
import { freePort } from '../support/ports.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import { sameOnBothStores, StoreCluster } from './etcd-stores.ts';
import { PeerProcess, runProgram } from './peer.ts';
import { skipUnlessAvailable } from './third-party.ts';

const POSTGRES = '/usr/lib/postgresql';
/** PostgreSQL refuses to run as root. */
const NOBODY = 65_534;
const RESTARTS: number = budget({ full: 6, long: 20 });
const CATCH_UP_DELAY_MS = 3_000;
const skip = skipUnlessAvailable({ files: ['/usr/bin/patroni', POSTGRES] });

class Patroni implements AsyncDisposable {
  readonly #folder: string = tempDir('patroni');
  readonly #binaries: string = join(POSTGRES, readdirSync(POSTGRES).sort().at(-1) ?? '', 'bin');
  readonly #api: string;
  readonly #port: number;
  readonly #process: PeerProcess;

  static async start(name: string, hosts: readonly string[]): Promise<Patroni> {
    return new Patroni(name, hosts, `127.0.0.1:${await freePort()}`, await freePort());
  }

  private constructor(name: string, hosts: readonly string[], api: string, port: number) {
    this.#api = api;
    this.#port = port;
    const settings = {
      scope: 'shop',
      name,
      restapi: { listen: api, connect_address: api },
      // Otherwise, Patroni lists the members before it logs in.
      etcd3: { hosts, username: 'patroni', password: 'secret', use_proxies: true },
      watchdog: { mode: 'off' },
      bootstrap: { dcs: { ttl: 20, loop_wait: 1, retry_timeout: 9 }, initdb: ['no-sync', { auth: 'trust' }] },
      postgresql: {
        listen: `127.0.0.1:${port}`,
        connect_address: `127.0.0.1:${port}`,
        data_dir: join(this.#folder, 'data'),
        bin_dir: this.#binaries,
        pgpass: join(this.#folder, 'pgpass'),
        authentication: { superuser: { username: 'postgres' }, replication: { username: 'replicator' } },
        basebackup: ['no-sync', { checkpoint: 'fast' }],
        parameters: { unix_socket_directories: this.#folder, fsync: 'off', shared_buffers: '8MB' },
      },
    };
    const file = join(this.#folder, 'patroni.yml');
    writeFileSync(file, JSON.stringify(settings));
    const user = process.getuid?.() === 0 ? { uid: NOBODY, gid: NOBODY } : undefined;
    if (user !== undefined) chownSync(this.#folder, user.uid, user.gid);
    const env = { PATH: '/usr/bin:/bin', HOME: this.#folder };
    this.#process = new PeerProcess('/usr/bin/python3', ['/usr/bin/patroni', file], {
      cwd: this.#folder,
      env,
      ...user,
    });
  }

  async waitForRole(role: 'primary' | 'replica'): Promise<void> {
    await until(`the ${role} role`, async () => {
      const response = await fetch(`http://${this.#api}/${role}`, { method: 'OPTIONS' }).catch(() => undefined);
      return response?.ok === true || this.#process.lines.slice(-30).join('\n');
    });
  }

  /** The number of times that this Patroni has promoted or demoted its server, or tried to take the leader lock. */
  get roleChanges(): number {
    return this.#process.lines.filter((line) => /promot|demot|Could not take out TTL lock/i.test(line)).length;
  }

  async switchOver(leader: string, candidate: string): Promise<void> {
    await until('the switchover', async () => {
      const body = JSON.stringify({ leader, candidate });
      const response = await fetch(`http://${this.#api}/switchover`, { method: 'POST', body });
      return response.ok || (await response.text());
    });
  }

  /** Waits until Patroni has read the store twice more and found nothing to do. */
  async waitUntilIdle(): Promise<void> {
    const { lines } = this.#process;
    const from = lines.length;
    await until('two idle cycles', () => lines.slice(from).filter((line) => line.includes('no action')).length >= 2);
  }

  async sql(statement: string): Promise<string> {
    const target = ['-h', '127.0.0.1', '-p', String(this.#port), '-U', 'postgres'];
    return (await runProgram(join(this.#binaries, 'psql'), [...target, '-XAtc', statement])).trim();
  }

  /** Kills Patroni and its PostgreSQL server, so that the leader lock can only expire. */
  async kill(): Promise<void> {
    const pidFile = join(this.#folder, 'data', 'postmaster.pid');
    this.#process.signal('SIGSTOP');
    if (!this.#process.hasEnded && existsSync(pidFile))
      process.kill(Number.parseInt(readFileSync(pidFile, 'utf8'), 10), 'SIGQUIT');
    await this.#process.stop();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kill();
  }
}

async function addUsers(store: StoreCluster): Promise<void> {
  for (const command of [
    'user add root:root-secret',
    'user grant-role root root',
    'role add patroni',
    'role grant-permission patroni readwrite --prefix=true /service/',
    'user add patroni:secret',
    'user grant-role patroni patroni',
    'auth enable',
  ])
    await store.etcdctl(...command.split(' '));
  store.user = 'root:root-secret';
}

async function failOver(store: StoreCluster): Promise<string[]> {
  await addUsers(store);
  const readLock = async (): Promise<string> =>
    (await store.etcdctl('get', '--print-value-only', '/service/shop/leader')).trim();
  await using first = await Patroni.start('first', store.endpoints);
  await first.waitForRole('primary');
  await using second = await Patroni.start('second', store.endpoints);
  await second.waitForRole('replica');
  const seen = [await readLock()];

  const leader = await store.leader();
  await store.stop(leader, 'SIGKILL');
  await store.restart(leader);
  await first.sql('CREATE TABLE orders AS SELECT 1 AS id');
  await until('the row is replicated', () => second.sql('TABLE orders').then((rows) => rows === '1', String));
  seen.push(await readLock());

  await first.kill();
  await second.waitForRole('primary');
  await until('the new primary accepts writes', () =>
    second.sql('INSERT INTO orders VALUES (2)').then(() => true, String),
  );
  return [...seen, await readLock(), await second.sql('SELECT sum(id) FROM orders')];
}

it('Patroni keeps its primary when the store fails over, and replaces a dead primary', { skip }, async () => {
  assert.deepEqual(await sameOnBothStores({ members: 3 }, failOver), ['first', 'first', 'second', '3']);
});

/** Writes enough for every node to take a snapshot, which is the state that a restarted node loads first. */
async function causeSnapshot({ urls }: StoreCluster): Promise<void> {
  const call = async (path: string, request: object, headers = {}): Promise<{ token?: string }> => {
    const response = await fetch(`${urls[0]}/v3/${path}`, { method: 'POST', headers, body: JSON.stringify(request) });
    assert.equal(response.status, 200);
    return (await response.json()) as { token?: string };
  };
  const { token } = await call('auth/authenticate', { name: 'root', password: 'root-secret' });
  const put = { key: btoa('filler'), value: btoa('x'.repeat(1_000_000)) };
  for (let count = 0; count < 50; count++) await call('kv/put', put, { authorization: token });
}

it('Patroni keeps one primary while its only endpoint restarts', { skip }, async () => {
  await using store = await StoreCluster.start('funknode', { members: 3 });
  await addUsers(store);
  const hosts = store.endpoints.slice(0, 1);
  await using first = await Patroni.start('first', hosts);
  await first.waitForRole('primary');
  await using second = await Patroni.start('second', hosts);
  await second.waitForRole('replica');
  await causeSnapshot(store);
  await first.switchOver('first', 'second');
  await Promise.all([second.waitForRole('primary'), first.waitForRole('replica'), first.waitUntilIdle()]);
  const before = [first.roleChanges, second.roleChanges];
  for (let restart = 1; restart <= RESTARTS; restart++) {
    await store.stop(0, restart % 2 === 0 ? 'SIGKILL' : 'SIGTERM');
    // Pausing the others keeps the restarted node from catching up before Patroni reads from it.
    const others = store.pids.slice(-2);
    for (const pid of others) process.kill(pid, 'SIGSTOP');
    const resumed = sleep(CATCH_UP_DELAY_MS).then(() => others.map((pid) => process.kill(pid, 'SIGCONT')));
    await Promise.all([store.restart(0), resumed]);
    await Promise.all([first.waitUntilIdle(), second.waitUntilIdle()]);
    assert.deepEqual([first.roleChanges, second.roleChanges], before, `after restart ${restart}`);
  }
});
