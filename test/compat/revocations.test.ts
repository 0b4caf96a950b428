/**
 * Tests that the certificates which 0.5.0 has revoked stay revoked. Certificates expire, so the release writes the data
 * during the test: one revocation in a snapshot, and one only in the log.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { get } from 'node:https';
import { join } from 'node:path';
import { it } from 'node:test';
import { type ClusterCredentials, connectKv, connectManagement, readCredential } from '../../src/client.ts';
import { CA, type Issued, issue, leafFor } from '../io/tls/openssl-authority.ts';
import { until } from '../support/until.ts';
import { ROOT } from '../tools/source-tree.ts';
import { openBuild } from './build.ts';
import { NodeRun, scratchFolder } from './program-runs.ts';
import { releasedBuildOrSkip } from './released-build.ts';

const TIMEOUT_MS = 60_000;
const MEMBERS = ['in-snapshot', 'in-log', 'kept'];

interface Certificate {
  readonly cert: string;
  readonly key: string;
}

function readCertificate({ certFile, keyFile }: Issued): Certificate {
  return { cert: readFileSync(certFile, 'utf8'), key: readFileSync(keyFile, 'utf8') };
}

function issueRoot(folder: string, ca: Issued): ClusterCredentials {
  const { cert, key } = readCertificate(issue(folder, 'root', { by: ca, extensions: leafFor('clientAuth') }));
  return { authorities: [readCertificate(ca).cert], certificate: cert, key };
}

function isServed({ ports }: NodeRun, certificate: Certificate): Promise<boolean> {
  const target = { host: '127.0.0.1', port: ports.http, path: '/metrics', agent: false, rejectUnauthorized: false };
  return new Promise((resolve) => {
    const options = { ...target, ...certificate, signal: AbortSignal.timeout(TIMEOUT_MS) };
    get(options, (response) => resolve(response.resume().statusCode === 200)).on('error', () => resolve(false));
  });
}

for (const hasOwnCa of [false, true])
  it(`rejects the nodes that 0.5.0 has removed, with ${hasOwnCa ? "the operator's" : 'the built-in'} CA`, async (t) => {
    const released = releasedBuildOrSkip(t, '0.5.0');
    if (released === undefined) return;
    const folder = scratchFolder();
    const cluster = `revoked-${process.pid}`;
    const gossipKey = randomBytes(32).toString('base64');
    const ca = hasOwnCa ? issue(folder, 'ca', { extensions: CA }) : undefined;
    const start = async (name: string, extra: readonly string[]): Promise<[NodeRun, Certificate]> => {
      const identity = join(folder, name, 'tls', 'node.pem');
      const files = ca ? issue(folder, name, { by: ca }) : { certFile: identity, keyFile: identity };
      const args = ['--cluster-name', cluster, '--shards', '16', '--data-dir', join(folder, name)];
      if (ca)
        args.push(
          '--ca-file',
          ca.certFile,
          '--cert-file',
          files.certFile,
          '--key-file',
          files.keyFile,
          '--encrypt',
          gossipKey,
        );
      const node = await NodeRun.create(released, name, args);
      node.env = { XDG_CONFIG_HOME: folder };
      node.isSecured = true;
      t.after(() => node.stop('SIGKILL'));
      node.start(extra);
      await node.ready();
      return [node, readCertificate(files)];
    };
    const [leader] = await start('leader', [ca ? '--bootstrap' : '--secure']);
    await until(() => leader.log.includes('the cluster is secured'));
    const credentials = ca ? issueRoot(folder, ca) : readCredential(join(folder, 'funkctl', `${cluster}.json`));
    using admin = await connectManagement(leader.management, {
      credentials,
      timeoutMs: TIMEOUT_MS,
      connectTimeoutMs: TIMEOUT_MS,
    });
    const token = ca ? [] : ['--token', (await admin.createToken({ nodeRole: 'voter' })).token];
    const members = await Promise.all(
      MEMBERS.map((name) => start(name, ['--role', 'non-voter', '--join', leader.gossip, ...token])),
    );
    const served = async (): Promise<string[]> => {
      const results = await Promise.all(members.map(([, certificate]) => isServed(leader, certificate)));
      return MEMBERS.filter((_, at) => results[at]);
    };
    await until('every member is served', async () => (await served()).length === MEMBERS.length);

    await admin.removeNode('in-snapshot');
    await using kv = connectKv(leader.management, { credentials });
    // The node writes a snapshot after 32 to 48 MiB of entries.
    // Unlike `put`, a transaction does not return the previous value, which would be too large for a retry to get.
    const filler = { kind: 'put', key: 'filler', value: 'x'.repeat(1_000_000) } as const;
    for (let count = 0; count < 51; count++) await kv.txn([], [filler], [], { timeoutMs: TIMEOUT_MS });
    await until(() => readdirSync(join(folder, 'leader', 'snap')).some((name) => name.endsWith('.snap')));
    await admin.removeNode('in-log');
    await until('the release rejects both', async () => (await served()).join() === 'kept');

    for (const keepsFile of [true, false]) {
      // All nodes stop, because a leader that learned of a removed member from gossip would revoke it again.
      for (const [node] of members) await node.stop('SIGKILL');
      await leader.stop('SIGKILL');
      if (!keepsFile) rmSync(join(folder, 'leader', 'REVOKED'));
      leader.build = openBuild(ROOT);
      leader.start();
      await leader.ready();
      members.at(-1)?.[0].start(['--role', 'non-voter', '--join', leader.gossip]);
      await until('the remaining member is served', async () => (await served()).includes('kept'));
      assert.deepEqual(await served(), ['kept']);
    }
    assert.doesNotMatch(leader.log, /failed to read/);

    // With the operator's CA, only members are served, so the revocation shows when its key joins under a new ID.
    for (const [removed] of ca ? members.slice(0, 2) : []) {
      const args = removed.args.with(removed.args.indexOf('--data-dir') + 1, scratchFolder());
      const again = await NodeRun.create(leader.build, `${removed.name}-again`, args);
      t.after(() => again.stop('SIGKILL'));
      again.start(['--role', 'non-voter', '--join', leader.gossip]);
      await until(
        `${again.name} is rejected`,
        () => again.log.includes(`${removed.name} was removed`) || again.log,
        TIMEOUT_MS,
      );
    }
    assert.deepEqual(await served(), ['kept']);
  });
