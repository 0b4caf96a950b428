/** Where a node's secret comes from, which values are accepted, and what is derived from one. */
import assert from 'node:assert/strict';
import { createHmac, X509Certificate } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { inspect } from 'node:util';
import { type NodeConfig, type NodeOptions, resolveNodeConfig } from '../../src/config/node-config.ts';
import { deriveTrust } from '../../src/io/tls/secret-trust.ts';
import { fingerprintOf } from '../../src/io/tls/token-text.ts';
import { tempDir } from '../support/temp-dir.ts';

const SECRET = 'q0S+0mUuHCvPz3o/7yXh1kq8a2Vd5RgNfJw9TbLcE4I=';
const OTHER = '9f2c41d07be35a68c1d4e7f0a3b69c52';

function resolve(options: NodeOptions, environment: Readonly<Record<string, string>> = {}): NodeConfig {
  return resolveNodeConfig({ interface: '127.0.0.1', ...options }, { environment });
}

describe("a node's secret", () => {
  const file = join(tempDir('secret'), 'a-file-with-a-long-and-guessable-name');
  writeFileSync(file, `\ufeff${SECRET}\r\n`);

  it('is the same from every source', () => {
    assert.deepEqual(resolve({ secret: `${SECRET}\n` }).secret, [SECRET]);
    assert.deepEqual(resolve({ secretFile: file }).secret, [SECRET]);
    assert.deepEqual(resolve({}, { FUNKNODE_SECRET: SECRET }).secret, [SECRET]);
    assert.deepEqual(resolve({}, { FUNKNODE_SECRET_FILE: file }).secret, [SECRET]);
    assert.deepEqual(resolve({ secret: `${SECRET}, ${OTHER}` }).secret, [SECRET, OTHER]);
  });

  it('comes from the environment only if no option secures the node', () => {
    assert.deepEqual(resolve({ secret: OTHER }, { FUNKNODE_SECRET: SECRET }).secret, [OTHER]);
    assert.equal(resolve({ secure: true }, { FUNKNODE_SECRET: SECRET }).secret, undefined);
  });

  it('may look like a path, as base64 does', () => {
    for (const secret of [`/${SECRET.slice(1)}`, '/q0S/0mUuHCvPz3o/7yXh1kq8a2Vd5Rg', `/${'a'.repeat(42)}=`])
      assert.deepEqual(resolve({ secret }).secret, [secret]);
  });

  it('does not appear in a printed configuration', () => {
    const config = resolve({}, { FUNKNODE_SECRET: SECRET });
    assert.ok(!`${inspect(config)}${JSON.stringify(config)}`.includes(SECRET));
  });

  const refused: readonly (readonly [NodeOptions, Readonly<Record<string, string>>, RegExp])[] = [
    [{ secret: SECRET.slice(0, 31) }, {}, /secret: .*openssl rand -base64 32.*shorter than 32 characters/],
    [{ secret: `${SECRET},` }, {}, /shorter than 32/],
    [{ secret: `"${SECRET}"` }, {}, /a quote/],
    [{ secret: [SECRET, OTHER, OTHER].join() }, {}, /more than one comma/],
    [{ secret: file }, {}, /it is a path/],
    [{}, { FUNKNODE_SECRET: '/run/secrets/a-file-that-was-not-mounted' }, /FUNKNODE_SECRET: .*it is a path/],
    [{ tls: true, certFile: file, keyFile: file }, { FUNKNODE_SECRET: SECRET }, /secret and certFile: use one/],
    [{ secretFile: SECRET }, {}, /secretFile: the file cannot be read: ENOENT/],
    [{ secret: SECRET, secretFile: file }, {}, /not both/],
    [{ secret: SECRET, secure: true }, {}, /secret and secure: use one or the other/],
    [{ secret: SECRET, etcdEndpoints: 'http://127.0.0.1:2379' }, {}, /secret: cannot be used with etcdEndpoints/],
    [{}, { FUNKNODE_SECRET: '' }, /FUNKNODE_SECRET: .*it is empty/],
    [{}, { FUNKNODE_SECRET_FILE: '' }, /FUNKNODE_SECRET_FILE: the file cannot be read/],
    [{}, { FUNKNODE_SECRET: SECRET, FUNKNODE_SECRET_FILE: file }, /not both/],
  ];
  for (const [options, environment, expected] of refused)
    it(`is refused without being printed: ${expected.source}`, () => {
      assert.throws(
        () => resolve(options, environment),
        ({ message }: Error) => expected.test(message) && !message.includes(SECRET.slice(0, 8)),
      );
    });
});

describe('the keys of a secret', () => {
  it('never change between versions', () => {
    const { domain, authority, gossipKeys } = deriveTrust([SECRET]);
    // This is RFC 5869 for an output of one block.
    const extracted = createHmac('sha256', 'funknode secret 1').update(SECRET).digest();
    assert.deepEqual(gossipKeys, [new Uint8Array(createHmac('sha256', extracted).update('gossip key\x01').digest())]);
    assert.deepEqual(
      [domain, fingerprintOf(authority.certificate)],
      ['5ec2e77bd7f9244e', 'm3hkyul6sac4hkhtfpl6os2nyu'],
    );
  });

  it('verify certificates from the same secret only', () => {
    const [mine, same, other] = [SECRET, SECRET, OTHER].map(
      (secret) => new X509Certificate(deriveTrust([secret]).authority.certificate),
    ) as [X509Certificate, X509Certificate, X509Certificate];
    assert.deepEqual([same.verify(mine.publicKey), other.verify(mine.publicKey)], [true, false]);
  });
});
