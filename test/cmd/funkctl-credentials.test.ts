/** Tests `funkctl` against a secured node: logging in, authenticating, creating tokens and logging out. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { credentialExpiry } from '../../src/client/login.ts';
import { readCredential, writeCredential } from '../../src/io/tls/credential-file.ts';
import { formatEndpoint } from '../../src/model/endpoint.ts';
import { newToken } from '../../src/io/tls/token-text.ts';
import { FakeNodeHandle, fakeView } from '../fake-node-handle.ts';
import { TestAuthority } from '../io/tls/test-authority.ts';
import { tempDir } from '../support/temp-dir.ts';
import type { Ended } from '../tools/hosted-program.ts';
import { type ServedNode, serve } from '../servers/management/cluster-of-two.ts';
import { FakeAuthStore } from '../servers/management/fake-auth-store.ts';
import { runHosted } from './funkctl-program.ts';
import { skipWithoutLoopback } from '../tools/platform-needs.ts';

const ours = new TestAuthority();
const home = tempDir('funkctl-home');
const store = new FakeAuthStore();
let node: ServedNode;

function funkctl(...words: string[]): Promise<Ended> {
  return runHosted(['-e', node.address, ...words], { XDG_CONFIG_HOME: home });
}

function tokenFor(user: string): string {
  const { text, ...made } = newToken(ours.authority.certificate);
  const use = { kind: 'login', user } as const;
  store.change({ kind: 'addToken', token: { ...made, use, endsAt: Date.now() + 60_000, isForOneUse: true } });
  return text;
}

async function loggedIn(user: string): Promise<Ended> {
  const file = join(home, `token-of-${user}`);
  writeFileSync(file, `${tokenFor(user)}\n`);
  return await funkctl('login', '--token', file);
}

describe('funkctl with a secured node', () => {
  before(async () => {
    for (const user of ['root', 'ann']) store.change({ kind: 'addUser', user, passwordHash: '' });
    const issuer = { authority: ours.authority, clusterName: 'shop', gossipKeys: [], isRemoved: () => false };
    const identity = ours.node('n1');
    node = await serve(new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' })), { store, identity, issuer });
  });
  after(async () => {
    await node.server.close();
  });

  it('explains how to get a missing credential, and why an invalid token is rejected', async () => {
    const unknown = await funkctl('status');
    assert.deepEqual([unknown.code, unknown.out], [1, '']);
    assert.match(unknown.err, /no credential: log in with "funkctl --endpoint [\d.:]+ login" and a token/);
    assert.match(unknown.err, /run "funknode recover admin DATA_DIR"/);
    const text = tokenFor('ann');
    const wrong: [string, RegExp][] = [
      [text.slice(0, -1), /truncated or mistyped/],
      ['/nowhere', /neither a token.* nor an existing file/],
      [newToken(new TestAuthority().authority.certificate).text, /belongs to a different cluster than the token/],
    ];
    for (const [token, reason] of wrong) assert.match((await funkctl('login', '--token', token)).err, reason);
  });

  it("exchanges a token for a credential that all commands use and that another user's login does not overwrite", async () => {
    assert.match(
      (await loggedIn('root')).out,
      /^Logged in to cluster shop as root\. Your credential is in .*shop\.json\.\n$/,
    );
    // Read the count only here, because a rejected login exits immediately and the node may count its connection
    // slightly later.
    const { connectionsMalformed } = node.server.stats();
    assert.match((await funkctl('status')).out, /Certificate: +expires in 89d/);
    const other = { host: '127.0.0.3', port: 7948 };
    const members = [
      { name: 'n1', management: node.server.endpoint },
      { name: 'n2', management: other },
    ];
    node.handle.change(fakeView({ id: 'n1', leader: 'n1', members }));
    await funkctl('whoami');
    const held = readCredential(join(home, 'funkctl/shop.json'));
    assert.deepEqual(held.endpoints, [node.address, formatEndpoint(other)], 'the first may be gone next time');
    writeCredential({ ...held, ...ours.user('root', { lifetimeMs: 3_600_000 }).material }, held.path);
    assert.equal((await funkctl('status')).code, 0);
    const days = (credentialExpiry(readCredential(held.path)).endsAt - Date.now()) / 86_400_000;
    assert.equal(Math.round(days), 90, 'a certificate is renewed once half of its time is over');
    assert.match((await funkctl('token', 'create', '--once')).out, /^fnk1-[a-z2-7-]+\n$/);
    assert.match((await funkctl('token', 'list')).out, /^\w{8} node voter 23h59m +once$/m);
    assert.match((await loggedIn('ann')).out, /credential for root was kept: .*shop\.json\.root/);
    assert.equal(node.server.stats().connectionsMalformed, connectionsMalformed, 'the node sees no attack in this');
    assert.match((await funkctl('logout')).out, /Logged out ann from cluster shop/);
    assert.equal((await funkctl('members')).code, 1);
  });

  it("does not fall back to a credential's cluster if this machine has a stopped cluster of its own", async () => {
    await loggedIn('root');
    const state = tempDir('funkctl-state');
    const run = (...words: string[]): Promise<Ended> =>
      runHosted(['--interface', '127.0.0.1', '--zeroconf=false', ...words], {
        XDG_CONFIG_HOME: home,
        XDG_STATE_HOME: state,
      });
    assert.equal((await run('token', 'list')).code, 0);
    mkdirSync(join(state, 'funknode/dev/1'), { recursive: true });
    const refused = await run('token', 'list');
    assert.deepEqual([refused.code, /leads to another cluster .* --cluster-name/.test(refused.err)], [2, true]);
    assert.equal((await run('--endpoint', node.address, 'token', 'list')).code, 0);
    assert.equal((await run('status')).code, 0);
    await funkctl('logout');
  });

  it('distinguishes an unresponsive node from one that does not use TLS, and sends nothing to either', {
    skip: skipWithoutLoopback('127.0.0.2'),
  }, async () => {
    const plain = createServer((socket) => socket.destroy());
    await once(plain.listen(0, '127.0.0.2'), 'listening');
    const address = `127.0.0.2:${(plain.address() as AddressInfo).port}`;
    const elsewhere = join(home, 'elsewhere');
    const held = { ...ours.user('ann').material, domain: ours.domain, clusterName: 'shop', user: 'ann' };
    writeCredential({ ...held, endpoints: [address] }, join(elsewhere, 'funkctl/shop.json'));
    const ask = (): Promise<Ended> => runHosted(['-e', address, 'status'], { XDG_CONFIG_HOME: elsewhere });
    const open = await ask();
    assert.equal(open.code, 1);
    assert.match(open.err, /does not respond over TLS.*shop\.json .*secured cluster/);
    plain.close();
    await once(plain, 'close');
    const silent = await ask();
    assert.equal(silent.code, 3);
    assert.match(silent.err, /^funkctl: 127\.0\.0\.2:\d+: connection refused \(ECONNREFUSED\): start the node/);
  });
});
