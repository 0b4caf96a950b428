import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { fingerprintOf, verifySecret, newToken, parseToken } from '../../../src/io/tls/token-text.ts';
import { TestAuthority } from './test-authority.ts';

const { certificate } = new TestAuthority().authority;

describe('a token string', () => {
  it('contains the CA fingerprint, the ID and the secret', () => {
    for (let i = 0; i < 100; i++) {
      const { text, id, secretHash } = newToken(certificate);
      assert.equal(text.length, 70);
      const parts = parseToken(` ${text.toUpperCase()}\n`);
      assert.ok(typeof parts !== 'string');
      assert.equal(parts.fingerprint, fingerprintOf(certificate));
      assert.equal(parts.id, id);
      assert.ok(verifySecret(parts.secret, secretHash));
      assert.ok(!verifySecret(parts.secret.with(0, (parts.secret[0] as number) ^ 1), secretHash));
    }
  });

  it('is rejected with a reason that never quotes it if it is not a token, is truncated or is mistyped', () => {
    const { text } = newToken(certificate);
    assert.match(String(parseToken('hunter2')), /^is not a token/);
    assert.match(String(parseToken(text.slice(0, -1))), /^is truncated/);
    const other = text.at(50) === 'a' ? 'b' : 'a';
    assert.equal(parseToken(text.slice(0, 50) + other + text.slice(51)), 'is mistyped: copy it again');
  });
});
