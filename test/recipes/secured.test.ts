/** Tests recipes in a secured cluster, on embedded nodes and remotely with each kind of credential. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import {
  connectKv,
  connectManagement,
  type Credential,
  logIn,
  type ManagementClient,
  readCredential,
} from '../../src/client.ts';
import { type Endpoint, FunkNode, formatEndpoint } from '../../src/index.ts';
import { readCredentials, storeCredential } from '../../src/io/tls/credential-file.ts';
import { type Coordination, coordination } from '../../src/recipes.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';

const LONG_TIMEOUTS = { connectTimeoutMs: 60_000, timeoutMs: 60_000 };
const folder = tempDir('recipes');
// The first node writes the credential for the user `root` to this directory.
process.env['XDG_CONFIG_HOME'] = folder;
const common = { clusterName: `secured-recipes-${process.pid}`, interface: '127.0.0.1' };

describe('recipes in a secured cluster', () => {
  const voter = new FunkNode({ ...common, dataDir: join(folder, 'voter'), bootstrap: true, secure: true });
  let admin: ManagementClient;
  let ann: Credential;
  let annToken: string;
  let endpoints: string[];

  before(async () => {
    await voter.start();
    await voter.ready();
    endpoints = [addressOf(voter, 'ep.client')];
    const management = addressOf(voter, 'ep.clusterfunk.management');
    const [credentials = assert.fail('no credential for root')] = readCredentials().credentials;
    admin = await connectManagement(management, { ...LONG_TIMEOUTS, credentials });
    await admin.changeRole('shop', { change: 'add' });
    await admin.changeRole('shop', { change: 'grant', key: 'shop/', isPrefix: true, allows: 'readWrite' });
    annToken = (await admin.createToken({ user: 'ann', roles: ['shop'] })).token;
    ann = readCredential(storeCredential(await logIn(management, annToken), join(folder, 'ann')));
  });

  after(async () => {
    admin?.close();
    await voter.stop();
  });

  it('work on an embedded voter', () => exercise(coordination(voter, { namespace: 'shop' })));

  it('work on an embedded non-voter, whose certificate grants no access to keys on other nodes', async () => {
    const { token } = await admin.createToken({ nodeRole: 'non-voter' });
    await using node = new FunkNode({ ...common, role: 'non-voter', token, join: [addressOf(voter, 'ep.serf')] });
    await node.start();
    await node.ready();
    await exercise(coordination(node, { namespace: 'shop' }));
    const { ca, cert = '', key = '' } = node.tls ?? assert.fail('the node has no certificate');
    const credentials = { authorities: ca, certificate: cert, key };
    await using elsewhere = coordination({ endpoints, credentials }, { namespace: 'shop' });
    await assert.rejects(elsewhere.counter('visits').get(), { code: 'FUNK_STORE_REFUSED' });
  });

  it('work with a login credential, within the permissions of its user', async () => {
    await exercise(coordination({ endpoints, credentials: ann }, { namespace: 'shop' }));
    await exercise(coordination(endpoints, { namespace: 'shop', credentials: ann }));
    await using forbidden = coordination({ endpoints, credentials: ann }, { namespace: 'bank' });
    await assert.rejects(forbidden.lock('one'), { code: 'FUNK_STORE_REFUSED', message: /permission denied/ });
  });

  it('work with a token, and with a password', async () => {
    const trust = { authorities: ann.authorities, domain: ann.domain };
    await exercise(coordination({ endpoints, credentials: { ...trust, token: annToken } }, { namespace: 'shop' }));
    await admin.changeUser('ann', { change: 'password', password: 'a long secret' });
    const login = { user: 'ann', password: 'a long secret' };
    await exercise(coordination({ endpoints, credentials: { ...trust, login } }, { namespace: 'shop' }));
  });

  it('keep the order of pipelined writes, as do both key-value clients', async () => {
    await using remote = connectKv(addressOf(voter, 'ep.clusterfunk.management'), { credentials: ann });
    await using shared = coordination(endpoints, { namespace: 'shop', credentials: ann });
    const values = Array.from({ length: 300 }, (_, at) => `order-${at}`);
    await Promise.all(values.map((value) => shared.transaction((tx) => tx.put('latest', value))));
    for (const kv of [remote, voter.kv]) {
      const results = await Promise.all(values.map((value) => kv.put('shop/latest', value)));
      assert.deepEqual(
        results.map(({ prev }) => prev?.text),
        [values.at(-1), ...values.slice(0, -1)],
      );
    }
  });

  it('work with certificate files', async () => {
    const file = (name: string, content: string): string => {
      writeFileSync(join(folder, name), content);
      return join(folder, name);
    };
    const caFile = file('ca.crt', ann.authorities.join(''));
    const certFile = file('tls.crt', ann.certificate);
    const keyFile = file('tls.key', ann.key);
    await exercise(coordination({ endpoints, caFile, certFile, keyFile }, { namespace: 'shop' }));
  });

  it('reject credentials that they would ignore', () => {
    const options = { namespace: 'shop' };
    for (const [call, message] of [
      [() => coordination(ann, options), /a credential cannot be used as the source/],
      [() => coordination({ endpoints, credentials: ann, caFile: 'ca.crt' }, options), /not both/],
      [() => coordination({ endpoints: [`http://${endpoints[0]}`], credentials: ann }, options), /does not use TLS/],
      [() => coordination(voter, { ...options, credentials: ann }), /its own certificate/],
    ] as const)
      assert.throws(call, { code: 'FUNK_INVALID_ARGUMENT', message });
  });

  it('report the cause when the client has no credentials', async () => {
    await using shared = coordination(endpoints, { namespace: 'shop' });
    const isNamed = async (): Promise<true | string> => {
      const { reason = '' } = (await shared.health({ everyMs: 1_000 }).next()).value ?? {};
      return /requires TLS: .*pass credentials/.test(reason) || reason;
    };
    await until('the error names TLS', isNamed, LONG_TIMEOUTS.timeoutMs);
  });
});

function addressOf(node: FunkNode, tag: string): string {
  return formatEndpoint(node.view().endpoints.get(tag) as Endpoint);
}

/** Uses leases, transactions and a watch, and then closes the `Coordination`. */
async function exercise(opened: Coordination): Promise<void> {
  await using shared = opened;
  await using lock = await shared.lock('one');
  using copy = await shared.sync('stock/');
  await shared.transaction((tx) => tx.put('stock/apples', `${lock.token}`), { holding: lock });
  for await (const entries of copy.changes()) if (entries[0]?.text === `${lock.token}`) break;
  assert.equal(copy.get('stock/apples')?.text, `${lock.token}`);
}
