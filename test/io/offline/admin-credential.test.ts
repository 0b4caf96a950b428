import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { adminCredential } from '../../../src/io/offline/admin-credential.ts';
import { NothingToRecoverError } from '../../../src/io/offline/new-cluster.ts';
import { IdentityDirectory, parseCertificateIdentity } from '../../../src/io/tls/identity-directory.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { TestAuthority } from '../tls/test-authority.ts';

const base = tempDir('admin');
const ours = new TestAuthority();

function dataOf(name: string, authority: TestAuthority['authority'] | undefined): string {
  const folder = join(base, name);
  new IdentityDirectory(folder).create({ material: ours.node(name).material, authority }, []);
  return folder;
}

function refused(folder: string, text: RegExp): void {
  assert.throws(
    () => adminCredential(folder),
    (error) => error instanceof NothingToRecoverError && text.test(error.message),
  );
}

describe('a new credential for the root user', () => {
  it('is signed with the CA key that a voter stores', () => {
    const { user, certificate, authorities, domain, clusterName } = adminCredential(dataOf('n1', ours.authority));
    assert.deepEqual([user, domain, clusterName], ['root', ours.domain, ours.domain]);
    assert.deepEqual(parseCertificateIdentity(certificate), { kind: 'user', domain: ours.domain, user: 'root' });
    const [authority = ''] = authorities;
    assert.ok(new X509Certificate(certificate).verify(new X509Certificate(authority).publicKey));
  });

  it('requires a voter of a secured cluster', () => {
    refused(dataOf('n2', undefined), /only voters have/);
    refused(base, /not the data directory of a node in a secured cluster/);
  });
});
