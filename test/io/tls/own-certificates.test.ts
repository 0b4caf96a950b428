import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { OwnCertificateError, OwnCertificates } from '../../../src/io/tls/own-certificates.ts';
import type { TlsMaterial } from '../../../src/io/tls/tls-identity.ts';
import { RecordingLogger } from '../../servers/management/cluster-of-two.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { TestAuthority } from './test-authority.ts';

const folder = tempDir('own');
const ours = new TestAuthority();
const [caFile, certFile, keyFile] = ['ca.crt', 'tls.crt', 'tls.key'].map((name) => join(folder, name)) as [
  string,
  string,
  string,
];
const files = { caFile, certFile, keyFile };
const options = { logger: new RecordingLogger(), now: Date.now, pollIntervalMs: 20 };

function write({ certificate, key }: TlsMaterial): void {
  writeFileSync(caFile, ours.authority.certificate);
  writeFileSync(certFile, certificate);
  writeFileSync(keyFile, key);
}

async function refused(text: RegExp): Promise<void> {
  await assert.rejects(OwnCertificates.open(files, options), (error) => {
    assert.match(String(error), text);
    return error instanceof OwnCertificateError;
  });
}

describe('certificates from an external CA', () => {
  it('are reloaded when their files change', async () => {
    const first = ours.node('n1').material;
    const second = ours.node('n1').material;
    write(first);
    using certificates = await OwnCertificates.open(files, options);
    const { identity } = certificates;
    assert.deepEqual(identity.material, { ...first, domain: undefined });
    // Neither the file watcher nor its timer keeps the process alive.
    const patience = setTimeout(() => assert.fail('the change was not noticed'), 5_000);
    const changed = new Promise<void>((resolve) => void identity.onChange(resolve));
    write(second);
    await changed;
    clearTimeout(patience);
    assert.equal(identity.material.certificate, second.certificate);
  });

  it('are kept when the other nodes would reject the new certificate', async () => {
    const first = ours.node('n1').material;
    write(first);
    using certificates = await OwnCertificates.open(files, options);
    const theirs = new TestAuthority();
    const foreign = theirs.node('n1').material;
    write(foreign);
    assert.match((await certificates.reloadFiles()) ?? '', /tls\.crt is not signed by a CA in .*ca\.crt/);
    write(ours.user('ann').material);
    assert.match((await certificates.reloadFiles()) ?? '', /tls\.crt is not valid for both server and client use/);
    assert.equal(certificates.identity.material.certificate, first.certificate);
    // Trust both CAs, as during a CA rotation.
    write(foreign);
    writeFileSync(caFile, ours.authority.certificate + theirs.authority.certificate);
    assert.equal(await certificates.reloadFiles(), undefined);
    assert.equal(certificates.identity.material.certificate, foreign.certificate);
  });

  it('are kept when a new file is truncated, and the failure is counted', async () => {
    const first = ours.node('n1').material;
    write(first);
    let onReloadFailed = (): void => undefined;
    const counted = new Promise<void>((resolve) => {
      onReloadFailed = resolve;
    });
    using certificates = await OwnCertificates.open(files, { ...options, onReloadFailed });
    const timeout = setTimeout(() => assert.fail('the failure was not counted'), 60_000);
    writeFileSync(caFile, ours.authority.certificate + new TestAuthority().authority.certificate.slice(0, 200));
    writeFileSync(certFile, first.certificate.slice(0, -100));
    assert.match((await certificates.reloadFiles()) ?? '', /ca\.crt contains a truncated or damaged certificate/);
    await counted;
    clearTimeout(timeout);
    assert.equal(certificates.identity.material.certificate, first.certificate);
  });

  it('are rejected with the name of the invalid file', async () => {
    await assert.rejects(
      OwnCertificates.open({ ...files, caFile: join(folder, 'none') }, options),
      /none cannot be read: ENOENT/,
    );
    write({ ...ours.node('n1').material, key: ours.node('n1').material.key });
    await refused(/the key in .*tls\.key does not match the certificate in .*tls\.crt/);
    write(ours.node('n1', 'voter', { lifetimeMs: -1_000 }).material);
    await refused(/tls\.crt expired on/);
    write({ ...ours.node('n1').material, key: 'x' });
    await refused(/tls\.key does not contain an unencrypted PEM private key/);
    writeFileSync(certFile, 'x');
    await refused(/tls\.crt does not contain a PEM certificate/);
    writeFileSync(caFile, 'x');
    await refused(/ca\.crt does not contain a PEM certificate/);
  });
});
