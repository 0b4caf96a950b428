import assert from 'node:assert/strict';
import { chmodSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import {
  type Credential,
  CredentialFileError,
  credentialsDirectory,
  deleteCredential,
  readCredential,
  readCredentials,
  storeCredential,
} from '../../../src/io/tls/credential-file.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { reportedMode } from '../../tools/platform-needs.ts';

const base = tempDir('credentials');

const ROOT: Credential = {
  clusterName: 'shop',
  user: 'root',
  domain: '00112233445566aa',
  endpoints: ['127.0.0.1:7948'],
  certificate: 'certificate',
  key: 'key',
  authorities: ['authority'],
};

describe('credential files', () => {
  it('round-trip, and are readable only by their owner', () => {
    const folder = join(base, 'one', 'funkctl');
    const path = storeCredential(ROOT, folder);
    assert.equal(path, join(folder, 'shop.json'));
    assert.deepEqual(readCredential(path), { ...ROOT, path });
    assert.equal(statSync(path).mode & 0o777, reportedMode(0o600));
    assert.equal(statSync(folder).mode & 0o777, reportedMode(0o700));
  });

  it('replace an older file for the same cluster, but never one for another cluster with the same name', () => {
    const folder = join(base, 'two');
    const first = storeCredential(ROOT, folder);
    chmodSync(first, 0o644);
    assert.equal(storeCredential({ ...ROOT, key: 'newer' }, folder), first);
    assert.equal(statSync(first).mode & 0o777, reportedMode(0o600));
    storeCredential({ ...ROOT, domain: 'ffffffffffffffff' }, folder);
    const { credentials, damaged } = readCredentials(folder);
    assert.deepEqual(damaged, []);
    assert.deepEqual(
      credentials.map(({ domain, key }) => [domain, key]),
      [
        ['ffffffffffffffff', 'key'],
        ['00112233445566aa', 'newer'],
      ],
    );
    for (const credential of credentials) deleteCredential(credential);
    assert.deepEqual(readdirSync(folder), []);
  });

  it('keep another user’s credential for the same cluster alongside the new one', () => {
    const folder = join(base, 'users');
    const path = storeCredential(ROOT, folder);
    assert.equal(storeCredential({ ...ROOT, user: 'ann' }, folder), path);
    assert.equal(readCredential(`${path}.root`).user, 'root');
    assert.deepEqual(
      readCredentials(folder).credentials.map(({ user }) => user),
      ['ann'],
    );
  });

  it('are reported if they are corrupt, without hiding the others', () => {
    const folder = join(base, 'three');
    storeCredential(ROOT, folder);
    writeFileSync(join(folder, 'broken.json'), '{"clusterName":');
    writeFileSync(join(folder, 'other.json'), '{"user":"root"}');
    const { credentials, damaged } = readCredentials(folder);
    assert.deepEqual(
      credentials.map(({ clusterName }) => clusterName),
      ['shop'],
    );
    assert.deepEqual(
      damaged,
      ['broken', 'other'].map((name) => `${join(folder, `${name}.json`)} does not contain a funkctl credential`),
    );
  });

  it('cannot escape their directory through a cluster name, and a missing directory yields none', () => {
    const folder = join(base, 'four');
    assert.deepEqual(readCredentials(folder), { credentials: [], damaged: [] });
    assert.equal(storeCredential({ ...ROOT, clusterName: '../../up' }, folder), join(folder, '..%2F..%2Fup.json'));
    assert.throws(() => readCredential(join(folder, 'none.json')), CredentialFileError);
  });

  it('are stored in the standard configuration directory', () => {
    assert.equal(credentialsDirectory({ XDG_CONFIG_HOME: '/etc/me' }), join('/etc/me', 'funkctl'));
    assert.ok(credentialsDirectory({}).endsWith(join('.config', 'funkctl')));
  });
});
