/** Runs two PostgreSQL servers under Patroni, which keeps its leader lock in etcd or in funknode. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { chownSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { freePort } from '../support/ports.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import { sameOnBothStores, type StoreCluster } from './etcd-stores.ts';
import { PeerProcess, runProgram } from './peer.ts';
import { skipUnlessAvailable } from './third-party.ts';

const POSTGRES = '/usr/lib/postgresql';
/** PostgreSQL refuses to run as root. */
const NOBODY = 65_534;
const skip = skipUnlessAvailable({ files: ['/usr/bin/patroni', POSTGRES] });

class Patroni implements AsyncDisposable {
  readonly #folder: string = tempDir('patroni');
  readonly #binaries: string = join(POSTGRES, readdirSync(POSTGRES).sort().at(-1) ?? '', 'bin');
  readonly #api: string;
  readonly #port: number;
  readonly #process: PeerProcess;

  static async start(name: string, store: StoreCluster): Promise<Patroni> {
    return new Patroni(name, store, `127.0.0.1:${await freePort()}`, await freePort());
  }

  private constructor(name: string, store: StoreCluster, api: string, port: number) {
    this.#api = api;
    this.#port = port;
    const settings = {
      scope: 'shop',
      name,
      restapi: { listen: api, connect_address: api },
      // Otherwise, Patroni lists the members before it logs in.
      etcd3: { hosts: store.endpoints, username: 'patroni', password: 'secret', use_proxies: true },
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

async function failOver(store: StoreCluster): Promise<string[]> {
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
  const readLock = async (): Promise<string> =>
    (await store.etcdctl('get', '--print-value-only', '/service/shop/leader')).trim();
  await using first = await Patroni.start('first', store);
  await first.waitForRole('primary');
  await using second = await Patroni.start('second', store);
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
