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
  assert.notEqual(await passwords.hash('secret'), kept);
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

test('with 100 checks pending, only a user who has none is admitted', async () => {
  const passwords = new Passwords();
  const hashes = Array.from({ length: 100 }, (_, at) => cheapHash(`user ${at}`));
  const pending = hashes.slice(0, 99).map((hash) => passwords.verify('wrong', hash));
  const last = [0, 1, 99].map((at) =>
    passwords.verify('secret', hashes[at] as string).catch(({ name }: Error) => name),
  );
  assert.deepEqual(await Promise.all(last), [true, 'BusyError', true]);
  assert.deepEqual(new Set(await Promise.all(pending)), new Set([false]));
});

test('a correct password is hashed only once, so it is accepted even while its user is flooded', async () => {
  const passwords = new Passwords();
  const [ann, bob] = [cheapHash('ann'), cheapHash('bob')];
  for (const hash of [ann, bob]) await passwords.verify('secret', hash);
  await passwords.verify('typo', ann);
  const guesses = Array.from({ length: 16 }, (_, at) => passwords.verify(`wrong ${at}`, ann));
  const again = ['secret', 'typo'].map((text) => passwords.verify(text, ann).catch(({ name }: Error) => name));
  assert.deepEqual(await Promise.all(again), [true, 'BusyError']);
  await Promise.all(guesses);
});
