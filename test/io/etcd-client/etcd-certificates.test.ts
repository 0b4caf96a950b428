import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import type { Logger } from '../../../src/model/ports/logger.ts';
import { EtcdCertificates } from '../../../src/io/etcd-client/etcd-certificates.ts';
import { NODE_CERTIFICATE, NODE_KEY } from '../../routing/server/certificates.ts';
import { tempDir } from '../../support/temp-dir.ts';

const SILENT: Logger = { log: () => undefined, child: () => SILENT };

describe('certificates for a standalone etcd', () => {
  const folder = tempDir('certificates');
  const fileWith = (name: string, content: string | Uint8Array): string => {
    writeFileSync(join(folder, name), content);
    return join(folder, name);
  };

  it('can be read in the encoding that Windows editors use', async () => {
    const utf16 = (text: string): Buffer => Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le');
    const certFile = fileWith('cert.pem', utf16(NODE_CERTIFICATE));
    const keyFile = fileWith('key.pem', utf16(NODE_KEY));
    using certificates = await EtcdCertificates.open({ certFile, keyFile, caFile: certFile }, SILENT);
    assert.equal(certificates.user, 'nodes');
  });

  it('are rejected if a file contains no certificate, because TLS would silently trust no one', async () => {
    const caFile = fileWith('ca.pem', 'hallo\n');
    await assert.rejects(EtcdCertificates.open({ caFile }, SILENT), /ca\.pem does not contain a PEM certificate$/);
  });
});
