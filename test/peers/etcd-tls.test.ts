/**
 * Tests an etcd that authenticates clients by certificate. A node must report the permission that it lacks, and reload
 * changed certificates.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { freshClusterName, type LogLine, Scratch, settled } from '../e2e/support/node-process.ts';
import { EtcdMembers, issueCertificate } from './etcd-members.ts';
import { pause, peerOrSkip } from './peer.ts';

const USER = 'funk';
const ADMIN: readonly string[] = ['--user', 'root:secret'];

describe('a standalone etcd with certificates and users', () => {
  it('rejects a node without permission, which logs the reason once, joins when it is granted, and picks up new certificates', async (t) => {
    for (const program of ['etcd', 'etcdctl', 'openssl']) if (peerOrSkip(t, program) === undefined) return;
    await using scratch = new Scratch();
    const file = (name: string): string => join(scratch.directory, name);
    const tls = { ca: file('ca.pem'), cert: file('cert.pem'), key: file('key.pem') };
    await issueCertificate(tls, USER);
    await using etcd = await EtcdMembers.start(scratch.directory, 1, tls);
    const cluster = freshClusterName();
    await etcd.ask('user', 'add', 'root:secret');
    await etcd.ask('user', 'grant-role', 'root', 'root');
    await etcd.ask('user', 'add', USER, '--no-password');
    await etcd.ask('role', 'add', 'nodes');
    await etcd.ask('user', 'grant-role', USER, 'nodes');
    await etcd.ask('auth', 'enable');

    const files = ['--etcd-ca-file', tls.ca, '--etcd-cert-file', tls.cert, '--etcd-key-file', tls.key];
    const node = scratch.start({
      id: 'n1',
      cluster,
      args: ['--zeroconf', '--etcd-endpoints', etcd.urls.join(), ...files],
    });
    const isRefusal = ({ fields }: LogLine): boolean => JSON.stringify(fields).includes('permission denied');
    const refusal = JSON.stringify((await node.waitFor('a refusal', isRefusal)).fields);
    assert.ok(
      refusal.includes(`user \\"${USER}\\" needs permission to read the keys from /funknode/${cluster}/`),
      refusal,
    );
    await pause(3_000);
    assert.equal(node.lines.filter(isRefusal).length, 1);

    await etcd.ask(
      ...ADMIN,
      'role',
      'grant-permission',
      'nodes',
      'readwrite',
      '--prefix=true',
      `/funknode/${cluster}/`,
    );
    await settled([node], { voters: 0 });

    await issueCertificate(tls, USER);
    await node.waitFor('the new files', ({ fields }) => /reloaded the certificates/.test(String(fields['text'])));
    await etcd.stop(0);
    await etcd.restart(0);
    // If the leader could not reach etcd, its lease would expire well within this time.
    await pause(8_000);
    await settled([node], { voters: 0 });
  });
});
