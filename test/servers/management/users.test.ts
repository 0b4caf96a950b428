/** Tests managing users and roles with `funkctl` on a cluster that has authentication enabled. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { connectKv, connectManagement } from '../../../src/client.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import type { Ended } from '../../tools/hosted-program.ts';
import { Users } from '../access/users.ts';
import { type ServedNode, serve } from './cluster-of-two.ts';
import { runHosted } from '../../cmd/funkctl-program.ts';

const users = new Users();
let node: ServedNode;

function as(user: string): {
  readonly credentials: { readonly authorities: string[]; readonly login: { user: string; password: string } };
} {
  return { credentials: { authorities: [], login: { user, password: user } } };
}

async function done(...words: string[]): Promise<string> {
  const { code, out, err } = await ask(...words);
  assert.equal(code, 0, err);
  return out;
}

function ask(...words: string[]): Promise<Ended> {
  return runHosted(['-e', node.address, '--user', 'root:root', ...words]);
}

describe('users and roles', () => {
  before(async () => {
    await users.enforce();
    await users.setPassword('root', 'root');
    const options = { access: users.node({ isSecured: true }), store: users.store };
    node = await serve(new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' })), options);
  });
  after(() => node.server.close());

  it('are added, listed, changed and deleted', async () => {
    assert.match(
      (await ask('user', 'add', 'ann', '--role', 'shop')).err,
      /role shop does not exist: .*funkctl role add shop/,
    );
    await done('role', 'add', 'shop');
    await done('role', 'grant', 'shop', 'readwrite', 'shop/', '--prefix');
    await done('role', 'grant', 'shop', 'read', 'prices');
    assert.match(await done('user', 'add', 'ann', '--permission', 'read', '--role', 'shop'), /User ann added/);
    assert.match(await done('role', 'list'), /^shop +read prices, read and write shop\/\* +ann$/m);
    assert.match(await done('user', 'list'), /^ann +read +shop +no$/m);
    await done('user', 'grant', 'ann', '--permission', 'operate');
    await done('user', 'revoke', 'ann', '--role', 'shop');
    assert.match(await done('user', 'list'), /^ann +operate +- +no$/m);
    await done('role', 'revoke', 'shop', 'shop/', '--prefix');
    await done('role', 'delete', 'shop');
    assert.match(await done('user', 'delete', 'ann'), /ann deleted/);
    assert.deepEqual(JSON.parse(await done('--json', 'role', 'list')), { roles: [] });
  });

  it('reject invalid changes with the reason, including any that would lock out root', async () => {
    const table: readonly (readonly [string, RegExp])[] = [
      ['user add root', /user root already exists/],
      ['user delete eve', /user eve does not exist/],
      ['user grant eve --permission read', /user eve does not exist/],
      ['user grant root', /specify a role to grant/],
      ['user delete root', /root user and its role cannot be removed/],
      ['user revoke root --permission admin', /root user and its role cannot be removed/],
      ['role grant none read a', /role none does not exist/],
      ['role grant none eat a', /Allowed choices are read, write, readwrite/],
    ];
    for (const [words, reason] of table) {
      const { code, err } = await ask(...words.split(' '));
      assert.notEqual(code, 0, words);
      assert.match(err, reason, words);
    }
  });

  it('lose all open streams when the user is deleted', async () => {
    await done('user', 'add', 'eve', '--permission', 'read');
    await users.setPassword('eve', 'eve');
    const eve = await connectManagement(node.address, as('eve'));
    const kv = connectKv(node.address, as('eve'));
    await assert.rejects(kv.get('a'), /may not read these keys/);
    const changes = eve.watch()[Symbol.asyncIterator]();
    await changes.next();
    assert.equal(node.server.stats().streams, 2);
    await done('user', 'delete', 'eve');
    await assert.rejects(async () => {
      while ((await changes.next()).done !== true);
    }, /invalid, expired or revoked/);
    assert.equal(node.server.stats().streams, 0);
    await assert.rejects(eve.status(), /invalid, expired or revoked/);
    await kv.close();
    eve.close();
  });
});
