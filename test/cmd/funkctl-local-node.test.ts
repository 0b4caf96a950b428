/** Tests `funkctl` without `--endpoint`, on a machine with one network interface. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { describe, it } from 'node:test';
import { addressOf, namespaceOf, Namespaces, skipWithoutNamespaces } from '../e2e/support/network-namespaces.ts';
import { freshClusterName, FUNKCTL, type NodeProcess, Scratch } from '../e2e/support/node-process.ts';
import { kill } from '../e2e/support/program-runs.ts';
import { Lan } from '../e2e/support/lan.ts';
import { CA, issue } from '../io/tls/openssl-authority.ts';
import { skipWithout } from '../peers/peer.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import type { Ended } from '../tools/hosted-program.ts';

const INTERFACE_ENDPOINT = `${addressOf(1)}:7948`;

async function askIn(netns: string, ...args: readonly string[]): Promise<Ended> {
  const { FUNKCTL_ENDPOINT: _, ...env } = process.env;
  const child = spawn('ip', ['netns', 'exec', netns, process.execPath, FUNKCTL, ...args], { env });
  const [out, err, [code]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')]);
  return { code: code as number | null, out, err };
}

describe('funkctl without --endpoint', { skip: skipWithoutNamespaces() }, () => {
  it('finds the local node on loopback or the network interface, and lists the addresses tried if none responds', async () => {
    using namespaces = new Namespaces(1);
    await using scratch = new Scratch();
    const netns = namespaceOf(namespaces.prefix, 1);
    const start = (id: string, on: string | null): Promise<NodeProcess> => created(scratch, { id, on, netns });
    const first = await start('n1', null);
    const status = await askIn(netns, 'status', '--json');
    assert.equal(status.code, 0, status.err);
    assert.deepEqual(JSON.parse(status.out).endpoints['ep.clusterfunk.management'], INTERFACE_ENDPOINT);

    const alias = await askIn(netns, '--endpoint', '127.0.0.1:7948', 'status', '--json');
    assert.equal(alias.code, 0, alias.err);

    // The first node also has the port on loopback, so a node gets it there only by starting earlier.
    await kill(first);
    const onLoopback = await start('n2', '127.0.0.1');
    const onInterface = await start('n3', null);
    const both = await askIn(netns, 'status', '--json');
    assert.equal(JSON.parse(both.out).nodeId, 'n2', 'loopback comes first');

    const other = await askIn(netns, '-n', 'other', '-z=false', 'status');
    assert.equal(other.code, 3);
    assert.match(
      other.err,
      new RegExp(`^funkctl: 127\\.0\\.0\\.1:7948 is a node of cluster .*, ${INTERFACE_ENDPOINT} is a node of`),
    );
    await Promise.all([onInterface, onLoopback].map(kill));
    const silent = await askIn(netns, 'status');
    assert.equal(silent.code, 3);
    assert.match(
      silent.err,
      new RegExp(
        `no node responds at 127\\.0\\.0\\.1:7948 or ${INTERFACE_ENDPOINT}, and mDNS .*; start a node on this machine, or set --endpoint .* management address`,
      ),
    );
  });

  it('finds the only cluster on this machine when the default port is free, and names several', async () => {
    using namespaces = new Namespaces(1);
    await using scratch = new Scratch();
    const netns = namespaceOf(namespaces.prefix, 1);
    const start = async (cluster: string, port: number): Promise<void> => {
      const args = ['--bootstrap', '--zeroconf', '--management-endpoint', `127.0.0.1:${port}`];
      const node = scratch.start({ id: `${cluster}1`, cluster, interface: '127.0.0.1', netns, args });
      await node.waitFor('a cluster', ({ event }) => event === 'clusterFounded');
    };
    await start('lab', 8001);
    await until('funkctl finds lab', async () => /^lab1 /m.test((await askIn(netns, 'members')).out));
    for (const command of ['members', 'status', 'leader'])
      assert.match((await askIn(netns, command)).err, /using cluster "lab"/);
    assert.equal((await askIn(netns, '-n', 'shop', 'members')).code, 3);
    for (const command of ['check', 'step-down']) {
      const { code, out, err } = await askIn(netns, command);
      assert.equal(code, 3, `${command} must not guess the cluster`);
      assert.match(out + err, /found "lab": choose a cluster with --cluster-name/);
    }
    await start('shop', 8002);
    await until('funkctl names both clusters', async () => {
      const { code, err } = await askIn(netns, 'members');
      return (code === 3 && /found "lab".*"shop": choose a cluster with --cluster-name/.test(err)) || err;
    });
  });

  it('says why a node that it has found cannot be verified', { skip: skipWithout('openssl') }, async () => {
    await using lan = new Lan(2);
    const directory = tempDir('unverified');
    const ca = issue(directory, 'issuer', { extensions: CA });
    const otherCa = issue(directory, 'other', { extensions: CA });
    const { certFile, keyFile } = issue(directory, 'n1', { by: ca });
    const files = ['--ca-file', ca.certFile, '--cert-file', certFile, '--key-file', keyFile];
    const keyring = join(directory, 'keyring');
    writeFileSync(keyring, JSON.stringify([randomBytes(32).toString('base64')]), { mode: 0o600 });
    await lan.serve(1, ['--cluster-name', 'lab', '--node-id', 'n1', '--keyring-file', keyring, ...files]);
    const wrongName = ['--ca-file', ca.certFile, '--server-name', 'shop.example'];
    const rows: readonly [machine: number, args: readonly string[], expected: RegExp][] = [
      [1, wrongName, /certificate is for .*, not for shop\.example/],
      [1, [...wrongName, '--zeroconf=false'], /not for shop\.example/],
      [2, [...wrongName, '--cluster-name', 'lab'], /10\.91\.0\.1:7948: .*not for shop\.example/],
      [2, ['--ca-file', otherCa.certFile, '--cluster-name', 'lab'], /which the client does not trust/],
      [1, ['--cluster-name', 'lab', '--zeroconf=false'], /secured cluster for which you have no credential/],
      [2, ['--ca-file', join(directory, 'missing')], /--ca-file: .*missing/],
    ];
    for (const [machine, args, expected] of rows) {
      const output = await lan.run(machine, 'funkctl', ...args, 'status');
      assert.match(output, expected);
      assert.doesNotMatch(output, /no node|choose a cluster/);
    }
  });
});

async function created(
  scratch: Scratch,
  { id, on, netns }: { readonly id: string; readonly on: string | null; readonly netns: string },
): Promise<NodeProcess> {
  const node = scratch.start({ id, cluster: freshClusterName(), interface: on, netns, args: ['--bootstrap'] });
  await node.waitFor('a cluster', ({ event }) => event === 'clusterFounded');
  return node;
}
