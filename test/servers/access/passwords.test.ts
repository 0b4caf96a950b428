/** Tests how passwords are stored and verified. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Passwords } from '../../../src/servers/access/passwords.ts';

test('a password is stored as a salted hash that matches only that password', async () => {
  const passwords = new Passwords();
  const kept = await passwords.hash('secret');
  assert.match(kept, /^\$scrypt\$ln=15,r=8,p=1\$[\w+/]{22}\$[\w+/]{43}$/);
  assert.equal(await new Passwords().verify('secret', kept), true);
  assert.equal(await passwords.verify('Secret', kept), false);
  assert.equal(await passwords.verify('', ''), false, 'a user without a password has none that is right');
});

test('a bcrypt hash from etcd matches only its password', async () => {
  // This hash was computed by libxcrypt.
  const hash = '$2b$05$abcdefghijklmnopqrstuuZVEMa1pjhlynBQ1qXmSvGBJpN9h1w8G';
  const passwords = new Passwords();
  assert.equal(await passwords.verify('pässwörd', hash), true);
  assert.equal(await passwords.verify('password', hash), false);
});
