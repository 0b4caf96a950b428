/** Tests how passwords are stored and verified. */
import assert from 'node:assert/strict';
import { scryptSync } from 'node:crypto';
import { test } from 'node:test';
import { Passwords } from '../../../src/servers/access/passwords.ts';

/** This hash was computed by libxcrypt. */
const BCRYPT = '$2b$05$abcdefghijklmnopqrstuuZVEMa1pjhlynBQ1qXmSvGBJpN9h1w8G';

test('a password is stored as a salted hash that matches only that password', async () => {
  const passwords = new Passwords();
  const kept = await passwords.hash('secret');
  assert.match(kept, /^\$scrypt\$ln=15,r=8,p=1\$[\w+/]{22}\$[\w+/]{43}$/);
  assert.equal(await new Passwords().verify('secret', kept), true);
  assert.equal(await passwords.verify('Secret', kept), false);
  assert.equal(await passwords.verify('', ''), false, 'a user without a password has none that is right');
});

test('a bcrypt hash from etcd matches only its password', async () => {
  const passwords = new Passwords();
  assert.equal(await passwords.verify('pässwörd', BCRYPT), true);
  assert.equal(await passwords.verify('password', BCRYPT), false);
});

/** Returns a hash of "secret" that is cheap to verify. */
function cheapHash(salt: string): string {
  const parts = [Buffer.from(salt), scryptSync('secret', salt, 32, { cost: 2 })];
  return `$scrypt$ln=1,r=8,p=1$${parts.map((part) => part.toString('base64').replaceAll('=', '')).join('$')}`;
}

test('simultaneous logins all succeed, whether for one user or for many', async () => {
  const passwords = new Passwords();
  for (const saltOf of [(): string => 'ann', String]) {
    const logins = Array.from({ length: 150 }, (_, at) => passwords.verify('secret', cheapHash(saltOf(at))));
    assert.deepEqual(new Set(await Promise.all(logins)), new Set([true]));
  }
});

test('wrong passwords for one user delay another user by only one check', async () => {
  const passwords = new Passwords();
  let checked = 0;
  const guesses = Promise.allSettled(
    Array.from({ length: 150 }, (_, at) => passwords.verify(`wrong ${at}`, cheapHash('ann')).then(() => ++checked)),
  );
  assert.equal(await passwords.verify('secret', cheapHash('bob')), true);
  assert.equal(checked, 1);
  await guesses;
  assert.equal(checked, 16, 'the other guesses are rejected');
});

test('finished checks make room for exactly as many new ones', async () => {
  const passwords = new Passwords();
  const hash = cheapHash('ann');
  const guess = (name: string, count: number): Promise<boolean>[] =>
    Array.from({ length: count }, (_, at) => passwords.verify(`${name} ${at}`, hash));
  for (let round = 0; round < 8; round++) {
    const first = guess('first', 16);
    await first[0];
    const second = await Promise.allSettled(guess('second', 3));
    assert.deepEqual(
      second.map(({ status }) => status),
      ['fulfilled', 'rejected', 'rejected'],
    );
  }
});
