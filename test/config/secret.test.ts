/** Where a node's secret comes from, which values are accepted, and what is derived from one. */
import assert from 'node:assert/strict';
import { createHash, createHmac, X509Certificate } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { missingValueProblem } from '../../src/config/missing-values.ts';
import { type NodeConfig, type NodeOptions, resolveNodeConfig } from '../../src/config/node-config.ts';
import { parseSecrets } from '../../src/io/cluster-secret.ts';
import { deriveTrust } from '../../src/io/tls/secret-trust.ts';
import { fingerprintOf } from '../../src/io/tls/token-text.ts';
import { budget } from '../budget.ts';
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

  it('can be any random string from openssl or a password manager', () => {
    const alphanumeric = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789';
    const symbols = ['', '!@#$%^&*', '!#$%&()*+-./:;<=>?@[\\]^_`{|}~'];
    for (let round = 0; round < budget({ quick: 3_000, full: 30_000, long: 100_000 }); round++) {
      const bytes = createHash('sha512').update(`secret ${round}`).digest();
      const passwords = symbols
        .map((extra) => alphanumeric + extra)
        .map((all) => Array.from(bytes.subarray(0, 32), (byte) => all[byte % all.length]).join(''));
      const printed = [bytes.toString('base64', 0, 32), bytes.toString('base64', 0, 48), bytes.toString('hex', 0, 16)];
      for (const secret of [...passwords, ...printed]) {
        assert.equal(missingValueProblem('secret', secret), undefined, secret);
        assert.deepEqual(parseSecrets(secret), [secret], secret);
      }
    }
  });

  it('is not text that stands for a secret', () => {
    const name = 'FUNKNODE_CLUSTER_SECRET_PRODUCTION';
    const causes: Readonly<Record<string, readonly string[]>> = {
      placeholder: [
        `\${${name}}`,
        `$${name}`,
        `%${name}%`,
        `{{.Values.${name}}}`,
        '$funknodeClusterSecretForProduction',
        ...['module.eu1.k8sSecretV2.base64Value', 'secrets/funknode/production#secret'].map((path) => `\${${path}}`),
      ],
      reference: [
        name,
        'vault:secret/data/shop/funknode#secret',
        'arn:aws:secretsmanager:eu-west-1:123456789012:secret:shop-Ab3xY9',
        'op://production/funknode/cluster-secret',
        `env:${name}`,
        `ENC(${SECRET})`,
      ],
      'keep only the value': [`FUNKNODE_SECRET=${SECRET}`, `export FUNKNODE_SECRET=${OTHER}`, `secret: ${SECRET}`],
      'sample value': [
        'change-me-to-a-long-random-secret-value',
        'x'.repeat(32),
        'REPLACE_WITH_YOUR_OWN_RANDOM_SECRET_VALUE',
      ],
    };
    for (const [cause, texts] of Object.entries(causes))
      for (const secret of texts) assert.throws(() => resolve({ secret }), new RegExp(cause), secret);
    assert.throws(() => resolve({ secret: `${SECRET},\${${name}}` }), /placeholder/);
  });

  const refused: readonly (readonly [NodeOptions, Readonly<Record<string, string>>, RegExp])[] = [
    [{ secret: SECRET.slice(0, 31) }, {}, /secret: .*openssl rand -base64 32.*shorter than 32 characters/],
    [{ secret: `${SECRET},` }, {}, /shorter than 32/],
    [{ secret: `"${SECRET}"` }, {}, /a quote/],
    [{ secret: [SECRET, OTHER, OTHER].join() }, {}, /more than one comma/],
    [{ secret: file }, {}, /it is a path/],
    [{}, { FUNKNODE_SECRET: '/run/secrets/a-file-that-was-not-mounted' }, /FUNKNODE_SECRET: .*it is a path/],
    [{ tls: true, certFile: file, keyFile: file }, { FUNKNODE_SECRET: SECRET }, /secret and certFile: use one/],
    [{ secretFile: SECRET }, {}, /secretFile: the given value is not the path of a file/],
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
