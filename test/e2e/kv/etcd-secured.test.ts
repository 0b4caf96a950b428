/** Tests the client port of secured clusters that were restored from an etcd snapshot. */
import assert from 'node:assert/strict';
import { createHash, randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { join } from 'node:path';
import { it } from 'node:test';
import { concatBytes, utf8 } from '../../../src/base/bytes.ts';
import { FunkNode } from '../../../src/index.ts';
import { type ClusterTls, clusterTls } from '../../../src/io/tls/secure-options.ts';
import { type Endpoint, formatEndpoint } from '../../../src/model/endpoint.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import type { StoreContents } from '../../../src/model/kv/store-contents.ts';
import { readEtcdSnapshot, restoreBackup } from '../../../src/offline.ts';
import { encodeBolt } from '../../../src/wire/etcd/bolt-writer.ts';
import { encodeBuckets } from '../../../src/wire/etcd/snapshot-buckets.ts';
import { TestAuthority } from '../../io/tls/test-authority.ts';
import { until } from '../../support/until.ts';
import { E2E_TIMEOUT_MS, freshClusterName, Scratch } from '../support/node-process.ts';
import { adminEnvironment, securedStart } from '../support/secured-start.ts';

const password = 'pässwörd';
const passwordHash = '$2b$05$abcdefghijklmnopqrstuuZVEMa1pjhlynBQ1qXmSvGBJpN9h1w8G';
const key = btoa('a');

/** Returns the status and the body, separated by a space. A request with a body is a POST. */
type Send = (path: string, body?: object) => Promise<string>;

function sender(endpoint: string, tls: ClusterTls, headers: Readonly<Record<string, string>> = {}): Send {
  return (path, body) =>
    new Promise((resolve, reject) => {
      const options = { ...tls, headers, agent: false, method: body === undefined ? 'GET' : 'POST' };
      request(`https://${endpoint}${path}`, options, (response) => {
        response.toArray().then((chunks) => resolve(`${response.statusCode} ${Buffer.concat(chunks)}`), reject);
      })
        .on('error', reject)
        .end(body && JSON.stringify(body));
    });
}

async function logIn(endpoint: string, tls: ClusterTls, name: string): Promise<Send> {
  const response = await sender(endpoint, tls)('/v3/auth/authenticate', { name, password });
  const authorization = /"token":"(.+?)"/.exec(response)?.[1] ?? assert.fail(response);
  return sender(endpoint, tls, { authorization });
}

/** Restores a snapshot with the key `a`, which the role `shop` may read and write, and returns the data directory. */
async function restore({ directory }: Scratch, clusterName: string, users: StoreContents['users']): Promise<string> {
  const kv = { key: utf8('a'), value: utf8('v'), createRevision: 2, modRevision: 2, version: 1 };
  const roles = [{ name: 'shop', permissions: [{ allows: 'readWrite', key: kv.key, rangeEnd: utf8('b') }] }] as const;
  const changes = [{ kind: 'put', ...kv } as const];
  const buckets = encodeBuckets({ revision: 2, compacted: 1, changes, leases: [], users, roles, isAuthEnabled: false });
  const database = concatBytes(encodeBolt(buckets));
  const file = join(directory, 'etcd.db');
  const dataDir = join(directory, 'n1');
  writeFileSync(file, concatBytes([database, createHash('sha256').update(database).digest()]));
  await restoreBackup(dataDir, readEtcdSnapshot(file, { clusterName }), { nodeId: 'n1' as NodeId });
  return dataDir;
}

it('probes are public, but metrics and alarms require permissions, and bcrypt passwords work', async () => {
  await using scratch = new Scratch();
  const cluster = freshClusterName();
  await restore(scratch, cluster, [{ name: 'ann', passwordHash, roles: ['shop'] }]);
  const args = ['--secure', '--client-endpoint', '127.0.0.1:0'];
  const node = scratch.start({ id: 'n1', cluster, env: adminEnvironment(scratch), args });
  const { credentials } = await securedStart(scratch, node);
  const endpoint = await node.endpoint('ep.client');
  const { cert: _cert, key: _key, ...anonymous } = clusterTls(credentials);
  const root = sender(endpoint, clusterTls(credentials));
  const stranger = sender(endpoint, anonymous);
  const ann = await logIn(endpoint, anonymous, 'ann');

  for (const path of ['/version', '/health', '/livez', '/readyz', '/readyz/linearizable_read'])
    assert.match(await stranger(path), /^200 /);
  assert.match(await stranger('/metrics'), /^401 /);
  assert.match(await ann('/metrics'), /^403 /);
  assert.match(await root('/metrics'), /^etcd_server_has_leader 1$/m);
  assert.match(await stranger('/v3beta/kv/range', { key }), /user name is empty/);
  assert.match(await ann('/v3beta/kv/range', { key }), /"mod_revision":"2"/);
  assert.match(await ann('/v3beta/kv/range', { key: btoa('b') }), /permission denied/);

  const alarm = (send: Send, action: string): Promise<string> =>
    send('/v3/maintenance/alarm', { action, alarm: 'NOSPACE', memberID: 1 });
  assert.match(await alarm(stranger, 'GET'), /user name is empty/);
  assert.match(await alarm(ann, 'ACTIVATE'), /permission denied/);
  assert.match(await alarm(root, 'ACTIVATE'), /^200 /);
  assert.match(await alarm(ann, 'DEACTIVATE'), /permission denied/);
  assert.match(await alarm(ann, 'GET'), /^200 .*NOSPACE/);
  assert.match(await stranger('/health'), /^503 .*ALARM NOSPACE/);
  assert.match(await ann('/v3/kv/put', { key }), /database space exceeded/);
  assert.match(await alarm(root, 'DEACTIVATE'), /^200 /);
  assert.match(await ann('/v3/kv/put', { key }), /^200 /);

  const bob = { name: 'bob', hashedPassword: btoa(passwordHash) };
  assert.match(await ann('/v3/auth/user/add', bob), /permission denied/);
  assert.match(await root('/v3/auth/user/add', bob), /^200 /);
  assert.match(
    await stranger('/v3/auth/authenticate', { name: 'bob', password: passwordHash }),
    /authentication failed/,
  );
  await logIn(endpoint, anonymous, 'bob');
});

it('an embedded node with its own certificates grants the root role to a root user that lacks it', async () => {
  await using scratch = new Scratch();
  const clusterName = freshClusterName();
  const dataDir = await restore(scratch, clusterName, [{ name: 'root', passwordHash, roles: [] }]);
  const fileWith = (name: string, text: string): string => {
    writeFileSync(join(scratch.directory, name), text, { mode: 0o600 });
    return join(scratch.directory, name);
  };
  const { material } = new TestAuthority().node('n1');
  await using node = new FunkNode({
    clusterName,
    dataDir,
    interface: '127.0.0.1',
    clientEndpoint: '127.0.0.1:0',
    caFile: fileWith('ca.crt', material.authorities.join('')),
    certFile: fileWith('tls.crt', material.certificate),
    keyFile: fileWith('tls.key', material.key),
    encrypt: randomBytes(32).toString('base64'),
  });
  await node.start();
  await node.ready();
  const endpoint = formatEndpoint(node.view().endpoints.get('ep.client') as Endpoint);
  const { cert: _cert, key: _key, ...anonymous } = clusterTls(material);
  // Logins fail until the leader has enabled authentication.
  const isEnabled = async (): Promise<boolean> =>
    (await sender(endpoint, anonymous)('/v3/auth/status', {})).includes('"enabled":true');
  await until('authentication is enabled', isEnabled, E2E_TIMEOUT_MS);
  const root = await logIn(endpoint, anonymous, 'root');
  assert.match(await root('/v3/kv/range', { key }), /^200 /);
});
