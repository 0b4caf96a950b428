/** Tests which certificates from the operator's own CA count as nodes'. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { it } from 'node:test';
import type { PeerCertificate } from 'node:tls';
import type { AnnouncingMember } from '../../../src/io/tls/peer-registry.ts';
import { certificateTags } from '../../../src/node/own-tags.ts';
import { type OwnCertificateFiles, OwnCertificates } from '../../../src/io/tls/own-certificates.ts';
import { SecureConnect } from '../../../src/io/tls/secure-connect.ts';
import { identifyPeer } from '../../../src/io/tls/secure-names.ts';
import { TAG_PLAIN } from '../../../src/model/gossip/tags.ts';
import { skipWithout } from '../../peers/peer.ts';
import { RecordingLogger } from '../../servers/management/cluster-of-two.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { CA, type Issued, issue } from './openssl-authority.ts';

/** Returns the kind of a peer's identity, and checks that outgoing connections agree with it. */
async function kindOf(
  peer: Issued,
  files: OwnCertificateFiles,
  members: readonly AnnouncingMember[],
  hosts: readonly string[] = [],
): Promise<string | undefined> {
  const names = { peerCertAllowedCn: [], peerCertAllowedHostname: hosts };
  using own = await OwnCertificates.open(files, { logger: new RecordingLogger(), now: Date.now, names });
  const { identity } = own;
  identity.setMembers(members);
  const certificate: PeerCertificate = new X509Certificate(readFileSync(peer.certFile)).toLegacyObject();
  const kind = identifyPeer(certificate, identity).identity?.kind;
  const outgoing = new SecureConnect(identity).options()?.checkServerIdentity?.('', certificate);
  assert.equal(outgoing === undefined, kind === 'node');
  return kind;
}

it('a node is recognized by an announced or a listed name', { skip: skipWithout('openssl') }, async () => {
  const folder = tempDir('names');
  const by = issue(folder, 'ca', { extensions: CA });
  const n1 = issue(folder, 'n1', { by });
  const ann = issue(folder, 'ann', { by, extensions: ['subjectAltName=DNS:ann'] });
  const files = { caFile: by.certFile, ...issue(folder, 'own', { by }) };
  const tags = new Map<string, string>([[TAG_PLAIN, 'refused']]);
  const unnamed = { name: 'n1', status: 'alive', raft: '', memberId: undefined, tags } as const;
  const material = { certificate: readFileSync(n1.certFile, 'utf8'), key: '', authorities: [], domain: undefined };
  const current = { ...unnamed, tags: new Map([...tags, ...certificateTags(material, 0)]) };
  assert.equal(await kindOf(n1, files, [{ ...current, status: 'failed' }]), 'node');
  assert.equal(await kindOf(n1, files, [{ ...current, status: 'left' }]), 'user');
  assert.equal(await kindOf(n1, files, [{ ...current, status: 'left', raft: 'Voter' }]), 'node');
  assert.equal(await kindOf(n1, files, [current]), 'node');
  assert.equal(await kindOf(ann, files, [current]), 'user');
  assert.equal(await kindOf(ann, files, [unnamed]), 'user', 'a member without a name must not admit every certificate');
  for (const host of ['localhost', '127.0.0.1']) {
    assert.equal(await kindOf(n1, files, [], [host]), 'node');
    assert.equal(await kindOf(ann, files, [unnamed], [host]), 'user');
  }
});

it('a certificate without a common name needs an announced key', { skip: skipWithout('openssl') }, async () => {
  const folder = tempDir('nameless');
  const by = issue(folder, 'ca', { extensions: CA });
  const nameless = (name: string): Issued => issue(folder, name, { by, subject: '/O=shop' });
  const [n1, other, files] = [nameless('n1'), nameless('other'), { caFile: by.certFile, ...nameless('own') }];
  const material = { certificate: readFileSync(n1.certFile, 'utf8'), key: '', authorities: [], domain: undefined };
  const tags = new Map([[TAG_PLAIN, 'refused'], ...certificateTags(material, 0)]);
  const members = [{ name: 'n1', status: 'alive', raft: '', memberId: undefined, tags }] as const;
  assert.equal(await kindOf(n1, files, members), 'node');
  assert.equal(await kindOf(files, files, []), 'node');
  assert.equal(await kindOf(other, files, members), undefined);
  assert.equal(await kindOf(other, files, members, ['localhost']), 'node');
});
