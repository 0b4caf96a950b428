/** Tests certificates against other TLS implementations and an operator's own PKI. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { certificatesIn } from '../../../src/io/tls/identity-directory.ts';
import { CA, type Issued, issue, leafFor, OPENSSL } from '../../io/tls/openssl-authority.ts';
import { EtcdMembers } from '../../peers/etcd-members.ts';
import { runProgram, skipWithout } from '../../peers/peer.ts';
import { FUNKCTL, freshClusterName, type NodeProcess, Scratch, START } from '../support/node-process.ts';
import { HostedProgram } from '../../tools/hosted-program.ts';
import { started } from '../support/program-runs.ts';

const skip = skipWithout('openssl');
const { FUNKCTL_ENDPOINT: _, ...INHERITED } = process.env;
const funkctl = new HostedProgram(FUNKCTL, INHERITED);

function optionsFor({ directory }: Scratch, ca: Issued, { certFile, keyFile }: Issued): string[] {
  const keyring = join(directory, `keyring-${freshClusterName()}.json`);
  writeFileSync(keyring, JSON.stringify([Buffer.alloc(32, 1).toString('base64')]));
  return ['--ca-file', ca.certFile, '--cert-file', certFile, '--key-file', keyFile, '--keyring-file', keyring];
}

async function logs(node: NodeProcess, text: RegExp): Promise<void> {
  await node.waitFor(String(text), ({ fields }) => text.test(String(fields['msg'])));
}

it('a strict verifier accepts a node at every stage of two CA rotations', { skip }, async () => {
  await using scratch = new Scratch();
  const env = { XDG_CONFIG_HOME: join(scratch.directory, 'config') };
  const node = scratch.start({ id: 'n1', cluster: freshClusterName(), env, args: ['--secure'] });
  await node.waitFor('secured', ({ event, fields }) => event === 'secured' && 'credential' in fields);
  const management = await node.endpoint('ep.clusterfunk.management');
  const client = await node.endpoint('ep.client');
  const caFile = join(scratch.directory, 'ca.crt');
  /** Verifies one stage of the rotation. A client may trust all of the stage's CAs, or any one of them. */
  const verifyStage = (count: number): void => {
    const authorities = certificatesIn(readFileSync(join(scratch.directory, 'n1/tls/authorities.pem'), 'utf8'));
    assert.equal(authorities.length, count);
    for (const trusted of new Set([...authorities, authorities.join('')])) {
      writeFileSync(caFile, trusted);
      const words = ['s_client', '-x509_strict', '-verify_return_error', '-CAfile', caFile, '-connect', client];
      const { status, stderr } = spawnSync(OPENSSL, [...words, '-verify_ip', '127.0.0.1'], { encoding: 'utf8' });
      assert.equal(status, 0, stderr);
    }
  };
  const rotate = async (...words: string[]): Promise<void> => {
    const { code, err } = await funkctl.run(['--endpoint', management, 'certificate', ...words], env);
    assert.equal(code, 0, err);
  };
  verifyStage(1);
  await rotate('rotate-ca');
  verifyStage(2);
  await rotate('rotate-ca', '--drop-old');
  verifyStage(1);
});

describe('an intermediate CA without its root', { skip }, () => {
  it('is sufficient as --ca-file for nodes, funkctl and etcdctl, and does not admit sibling CAs', {
    skip: skipWithout('etcdctl'),
  }, async () => {
    await using scratch = new Scratch();
    const { directory } = scratch;
    const root = issue(directory, 'root-ca', { extensions: CA });
    const [by, sibling] = ['ours', 'sibling'].map((name) => issue(directory, name, { by: root, extensions: CA })) as [
      Issued,
      Issued,
    ];
    const cluster = freshClusterName();
    const first = scratch.start({
      id: 'n1',
      cluster,
      args: ['--bootstrap', ...optionsFor(scratch, by, issue(directory, 'n1', { by }))],
    });
    const args = [
      '--join',
      await first.endpoint('ep.serf'),
      ...optionsFor(scratch, by, issue(directory, 'n2', { by })),
    ];
    const second = scratch.start({ id: 'n2', cluster, args });
    await second.waitForState('Operational');
    await logs(first, /the cluster is secured/);
    assert.doesNotMatch(first.output + second.output, /will reject|fails verification/);

    const management = await first.endpoint('ep.clusterfunk.management');
    const userBy = (issuer: Issued): Issued =>
      issue(directory, 'root', { by: issuer, extensions: leafFor('clientAuth') });
    const status = ({ certFile, keyFile }: Issued): ReturnType<HostedProgram['run']> =>
      funkctl.run([
        '--endpoint',
        management,
        '--ca-file',
        by.certFile,
        '--cert-file',
        certFile,
        '--key-file',
        keyFile,
        'status',
      ]);
    assert.equal((await status(userBy(sibling))).code, 1);
    const user = userBy(by);
    assert.match((await status(user)).out, /Nodes: +2 Raft/);
    const files = ['--cacert', by.certFile, '--cert', user.certFile, '--key', user.keyFile];
    const url = `https://${await first.endpoint('ep.client')}`;
    assert.match(await runProgram('etcdctl', ['--endpoints', url, ...files, 'put', 'a', 'b']), /OK/);
  });

  it('is sufficient as --etcd-ca-file, as it is for etcd itself', { skip: skipWithout('etcd') }, async () => {
    await using scratch = new Scratch();
    const by = issue(scratch.directory, 'ours', {
      by: issue(scratch.directory, 'root-ca', { extensions: CA }),
      extensions: CA,
    });
    const { certFile: cert, keyFile: key } = issue(scratch.directory, 'member', { by });
    await using etcd = await EtcdMembers.start(scratch.directory, 1, { ca: by.certFile, cert, key });
    const files = ['--etcd-ca-file', by.certFile, '--etcd-cert-file', cert, '--etcd-key-file', key];
    const args = ['--etcd-endpoints', etcd.urls.join(), ...files];
    await scratch.start({ id: 'n1', cluster: freshClusterName(), args }).waitForState('Operational');
  });
});

describe('an unusable certificate', { skip }, () => {
  it('is reported in the log with a suggested fix', async () => {
    await using scratch = new Scratch();
    const { directory } = scratch;
    const by = issue(directory, 'ours', { extensions: CA });
    const other = issue(directory, 'theirs', { extensions: CA });
    const cluster = freshClusterName();
    const first = scratch.start({
      id: 'n1',
      cluster,
      args: ['--bootstrap', ...optionsFor(scratch, by, issue(directory, 'n1', { by }))],
    });
    const joining = ['--join', await first.endpoint('ep.serf')];
    const serverOnly = issue(directory, 'n2', { by, extensions: leafFor('serverAuth') });
    const second = scratch.start({ id: 'n2', cluster, args: [...joining, ...optionsFor(scratch, by, serverOnly)] });
    const foreign = issue(directory, 'n3', { by: other });
    const third = scratch.start({ id: 'n3', cluster, args: [...joining, ...optionsFor(scratch, other, foreign)] });
    await logs(
      second,
      /n2\.crt is not valid for both server and client use: issue it with .*serverAuth and clientAuth/,
    );
    await logs(first, /certificate presented by n3 .*issued by CN=theirs.*: use the same --ca-file on all nodes/);
    await logs(third, /certificate presented by n1 .*issued by CN=ours.*: use the same --ca-file on all nodes/);
  });

  it('is rejected at startup if TLS cannot load it', async () => {
    await using scratch = new Scratch();
    const by = issue(scratch.directory, 'ours', { extensions: CA });
    const weak = issue(scratch.directory, 'weak', { by, key: 'rsa:512' });
    const words = ['--bootstrap', '--in-memory', '--interface', '127.0.0.1', ...optionsFor(scratch, by, weak)];
    const { code, stderr } = await started(START, words);
    assert.equal(code, 78, stderr);
    assert.match(stderr, /TLS cannot use the certificate in .*weak\.crt .*key too small/);
  });
});
