/** Tests how identities are represented as URIs in certificates. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import * as fc from 'fast-check';
import { type Identity, identityUri, parseIdentityUri } from '../../../src/model/security/identity.ts';

const domain = '0123456789abcdef';

it('an identity round-trips through its URI for any user name', async () => {
  const users = fc.string({ minLength: 1, unit: 'grapheme' });
  await fc.assert(
    fc.property(users, fc.option(fc.nat(), { nil: undefined }), (user, since) => {
      const identity: Identity = { kind: 'user', domain, user, ...(since !== undefined && { since }) };
      assert.deepEqual(parseIdentityUri(identityUri(identity)), identity);
    }),
  );
  for (const since of [undefined, 2]) {
    const uri = `spiffe://${domain}/node/non-voter/n1${since === undefined ? '' : `/${since}`}`;
    const node = parseIdentityUri(uri);
    assert.deepEqual(node, {
      kind: 'node',
      domain,
      role: 'non-voter',
      nodeId: 'n1',
      ...(since !== undefined && { since }),
    });
    assert.equal(node && identityUri(node), uri);
  }
});

it('other URIs do not parse as identities', () => {
  const others = [
    '',
    'https://example.org',
    `spiffe://${domain}/node/n1`,
    `spiffe://${domain}/node/king/n1`,
    `spiffe://${domain}/node/voter/a b`,
    `spiffe://${domain}/node/voter/`,
    `spiffe://${domain}/user/`,
    `spiffe://${domain}/user/a/b`,
    `spiffe://${domain}/node/voter/n1/x`,
    `spiffe://${domain}/user/%ff`,
    `spiffe://example.org/user/ann`,
  ];
  for (const uri of others) assert.equal(parseIdentityUri(uri), undefined, uri);
});
