/** Real processes with damaged security settings, secured data without its secret, and an incomplete revocation. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { importEntry } from '../../compat/build.ts';
import { NodeRun, type RunResult, run } from '../../compat/program-runs.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';
import { skipOnWindows } from '../../tools/platform-needs.ts';
import { BUILD } from '../support/built-cluster.ts';
import { freshClusterName } from '../support/node-process.ts';

const { FunkNode } = await importEntry<typeof import('../../../src/index.ts')>(BUILD, '.');
const client = await importEntry<typeof import('../../../src/client.ts')>(BUILD, './client');
const { coordination } = await importEntry<typeof import('../../../src/recipes.ts')>(BUILD, './recipes');

const SECRET = randomBytes(32).toString('base64');
const DIRECTORY = tempDir('fail-closed');
const HOME = { XDG_CONFIG_HOME: DIRECTORY, XDG_STATE_HOME: DIRECTORY };
const LOOPBACK = ['--interface', '127.0.0.1'];
/** Nothing listens there. */
const NOWHERE = '127.0.0.1:1';

type Variables = Readonly<Record<string, string>>;

function funknode(args: readonly string[], env: Variables = {}): Promise<RunResult> {
  return run(BUILD.funknode, args, { env: { ...HOME, ...env }, timeoutMs: 30_000 });
}

function file(name: string, text: string): string {
  writeFileSync(join(DIRECTORY, name), text);
  return join(DIRECTORY, name);
}

it('the programs refuse damaged settings without showing the secret', async () => {
  const node = (args: readonly string[], env?: Variables) => () => funknode([...args, '--bootstrap', ...LOOPBACK], env);
  const funkctl = (args: readonly string[], env?: Variables) => () =>
    run(BUILD.funkctl, ['--endpoint', NOWHERE, ...args, 'status'], { env: { ...HOME, ...env } });
  const rows: readonly (readonly [start: () => Promise<RunResult>, code: number, cause: RegExp])[] = [
    [node([], { FUNKNODE_TOKEN: '' }), 78, /FUNKNODE_TOKEN: the value is empty/],
    [node([], { FUNK_SECRET: SECRET }), 78, /FUNK_SECRET is set, but the secret is read only from/],
    [node([], { FUNKNODE_CLUSTER_SECRET: SECRET }), 78, /FUNKNODE_CLUSTER_SECRET: unknown setting/],
    [node([], { FUNKNODE_SECURE: SECRET }), 78, /FUNKNODE_SECURE: the given value is not true or false/],
    [node([], { FUNKNODE_SECRET: 'vault:secret/data/shop/funknode#secret' }), 78, /it is a reference/],
    [node(['--secret-file', file('secret.env', `FUNKNODE_SECRET=${SECRET}\n`)]), 78, /keep only the value/],
    [node(['--config', file('empty.yaml', '')]), 78, /contains no settings/],
    [node(['--secure', SECRET]), 2, /--secure is a switch/],
    [node([`--secert=${SECRET}`]), 2, /--secert: unknown option; did you mean --secret\?/],
    [funkctl([], { FUNKNODE_SECERT: SECRET }), 2, /FUNKNODE_SECERT is set, but/],
    [funkctl([], { FUNKCTL_CAFILE: 'ca.crt' }), 2, /did you mean FUNKCTL_CA_FILE\?/],
    [funkctl([], { FUNKCTL_CA_FILE: '' }), 2, /--ca-file is empty/],
    [funkctl([], { FUNKCTL_USER: SECRET }), 2, /Expected name:password/],
    [funkctl(['--ca-file', SECRET]), 2, /cannot be read/],
    [funkctl([SECRET]), 2, /unknown command/],
  ];
  for (const [start, code, cause] of rows) {
    const result = await start();
    assert.match(result.err, cause);
    assert.equal(result.code, code, result.err);
    assert.ok(!`${result.out}${result.err}`.includes(SECRET.slice(4, 20)), result.err);
  }
});

it('the library refuses damaged settings', async (test) => {
  const options = { interface: '127.0.0.1', bootstrap: true, inMemory: true };
  assert.throws(() => new FunkNode({ ...options, secret: undefined }), /secret: the value is undefined/);
  const credentials = client.secretCredentials(SECRET);
  const damaged = [undefined, SECRET, { authorities: [] }, { authorities: [''] }, { ...credentials, token: '' }];
  const isRefusal = ({ code, message }: NodeJS.ErrnoException): boolean =>
    code === 'FUNK_INVALID_ARGUMENT' && !message.includes(SECRET.slice(4, 20));
  const clients: readonly ((given: object) => unknown)[] = [
    (given) => client.connectManagement(NOWHERE, given),
    (given) => client.connectKv(NOWHERE, given),
    (given) => client.openClusterReader(NOWHERE, given),
    (given) => client.ownShards(NOWHERE, {}, given),
    (given) => coordination(NOWHERE, { namespace: 'shop', ...given }),
  ];
  for (const connect of clients)
    for (const one of damaged) await assert.rejects(async () => connect({ credentials: one }), isRefusal);
  for (const given of [{ caFile: undefined }, { caFile: '' }, { caFile: SECRET }, { keyFile: 'tls.key' }])
    assert.throws(() => coordination({ endpoints: [NOWHERE], ...given }, { namespace: 'shop' }), isRefusal);

  process.env['FUNKNODE_SECERT'] = SECRET;
  test.after(() => delete process.env['FUNKNODE_SECERT']);
  await using node = new FunkNode(options);
  await assert.rejects(node.start(), /FUNKNODE_SECERT is set, but/);
  for (const connect of clients) await assert.rejects(async () => connect({}), /FUNKNODE_SECERT is set, but/);
});

it("a secured cluster's secrets and data stay protected", { skip: skipOnWindows('/bin/sh') }, async (test) => {
  const name = ['--cluster-name', freshClusterName()];
  const [data, copy, backup, seen] = ['data', 'copy', 'backup', 'seen'].map((one) => join(DIRECTORY, one)) as [
    string,
    string,
    string,
    string,
  ];
  const start = async (id: string, args: readonly string[], env: Variables): Promise<NodeRun> => {
    const node = await NodeRun.create(BUILD, id, ['--client-endpoint', '127.0.0.1:0', ...args]);
    test.after(() => node.stop('SIGKILL'));
    Object.assign(node, { isSecured: true, env: { ...HOME, ...env } }).start();
    await node.ready();
    return node;
  };
  const rpcKey = randomBytes(16).toString('hex');
  const handler = ['--event-handler', `user=env > ${seen}.tmp && mv ${seen}.tmp ${seen}`];
  const first = await start('n1', [...name, '--bootstrap', '--data-dir', data, '--serf-rpc-addr', ':0', ...handler], {
    FUNKNODE_SECRET: SECRET,
    FUNKNODE_SERF_RPC_AUTH: rpcKey,
  });
  await until(() => first.log.includes('the cluster is secured'));
  await first.ctl(['event', 'deploy']);
  await until('the handler has run', () => existsSync(seen));
  for (const secret of [SECRET, rpcKey]) assert.ok(!readFileSync(seen, 'utf8').includes(secret));

  // With a password for root, the users look like those of an unsecured cluster with etcd's authentication.
  const credentials = client.secretCredentials(SECRET);
  using management = await client.connectManagement(first.management, { credentials });
  await management.changeUser('root', { change: 'password', password: 'hunter2' });
  await first.ctl(['kv', 'put', 'k', 'v']);
  assert.equal((await first.ctl(['backup', backup])).code, 0);

  const other = await start('n2', [...name, '--join', first.gossip, '--role', 'non-voter'], {
    FUNKNODE_SECRET: SECRET,
  });
  const removal = await first.ctl(['node', 'rm', 'n2']);
  assert.match(removal.err, /keeps its access, because it has the cluster's secret/);
  assert.deepEqual([removal.code, removal.out], [5, 'Node n2 removed from cluster\n']);
  await Promise.all([first.stop(), other.stop()]);

  const assertRefused = async (args: readonly string[]): Promise<void> => {
    const { code, err } = await funknode([...LOOPBACK, ...args]);
    assert.match(err, /this data belongs to a secured cluster.*set FUNKNODE_SECRET/);
    assert.equal(code, 78, err);
  };
  const staging = ['--cluster-name', 'staging', '--data-dir', copy];
  assert.equal((await funknode(['restore', backup, ...staging, '--node-id', 's1'])).code, 0);
  await assertRefused(staging);
  for (const lost of ['tls', 'REVOKED']) {
    rmSync(join(data, lost), { recursive: true });
    await assertRefused([...name, '--data-dir', data]);
  }
  await assertRefused([...name, '--data-dir', data, '--force-new-cluster']);

  const secured = await start('s1', [...staging, '--plain-connections', 'sent'], {
    FUNKNODE_SECRET: randomBytes(32).toString('hex'),
  });
  await until(() => secured.log.includes('this node now rejects connections without TLS'));
  assert.match((await secured.ctl(['kv', 'get', 'k'])).out, /^v$/m);
});
