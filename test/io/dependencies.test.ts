/** Tests what funknode assumes about grpc-js, libuv and systemd. */
import assert from 'node:assert/strict';
import dns from 'node:dns';
import { readFileSync } from 'node:fs';
import { createRequire, syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { it } from 'node:test';
import { credentials } from '@grpc/grpc-js';
import { EtcdConnection } from '../../src/io/etcd-client/etcd-connection.ts';
import { callEtcd, RPC } from '../../src/io/etcd-client/etcd-rpc.ts';
import { lookUpAddresses } from '../../src/io/host-names.ts';
import { spawnShell } from '../../src/io/platform/shell.ts';
import { resolveJoin } from '../../src/servers/discovery/resolve-join.ts';
import { ROOT } from '../tools/source-tree.ts';
import { FakeEtcdMember } from './etcd-client/fake-etcd-member.ts';

it('the range of grpc-js allows only the minor version whose private interfaces are tested', () => {
  const { dependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  const { version } = createRequire(import.meta.url)('@grpc/grpc-js/package.json');
  const minor = (range: string): string => range.replace(/\.\d+$/, '');
  assert.equal(minor(dependencies['@grpc/grpc-js']), `~${minor(version)}`);
});

it('grpc-js passes its sockets to the credentials, which shows that a download is progressing', async (t) => {
  await using etcd = await FakeEtcdMember.start(1);
  const connection = new EtcdConnection({ url: etcd.url }, credentials.createInsecure());
  t.after(() => connection.close());
  await new Promise((resolve) => {
    callEtcd(connection, RPC.range, {}, { deadline: Date.now() + 60_000 }, resolve);
  });
  assert.ok(connection.bytesRead > 0);
});

it('concurrent lookups of a name take one of the threads of libuv, and their result is not cached', async (t) => {
  const { mock } = t.mock.method(dns.promises, 'lookup', async () => [{ address: '127.0.0.1', family: 4 }]);
  syncBuiltinESMExports();
  await Promise.all([lookUpAddresses('a.test'), lookUpAddresses('a.test'), resolveJoin(['a.test:1', 'a.test:2'])]);
  assert.equal(mock.callCount(), 1);
  await lookUpAddresses('a.test');
  assert.equal(mock.callCount(), 2);
});

it('handlers and checks do not inherit the connection to systemd', { skip: process.platform === 'win32' }, async () => {
  Object.assign(process.env, { NOTIFY_SOCKET: '/none', WATCHDOG_USEC: '1', WATCHDOG_PID: '1', OTHER: 'kept' });
  const { stdout } = spawnShell('echo "$NOTIFY_SOCKET$WATCHDOG_USEC$WATCHDOG_PID$OTHER"', { env: process.env });
  assert.equal(await text(stdout ?? assert.fail()), 'kept\n');
});
