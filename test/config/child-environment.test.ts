/** The variables that event handlers and application checks inherit. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { childEnvironment } from '../../src/config/child-environment.ts';
import { resolveNodeConfig } from '../../src/config/node-config.ts';

it("a command inherits no secret, whatever its variable's name is", () => {
  const [secret, encrypt] = ['9f2c41d07be35a68c1d4e7f0a3b69c52', 'Jx3vT9pQk2LmW8zRb5YcAg=='];
  const options = { interface: '127.0.0.1', secret, encrypt, serfRpcAddr: ':7373', serfRpcAuth: 'bin' };
  const kept = { PATH: '/usr/bin', FUNKNODE_SECRET_FILE: '/run/secret' };
  const named = { Funknode_Secret: 'a', FUNKNODE_TOKEN: 'b', FUNKNODE_ENCRYPT: 'c', FUNKCTL_USER: 'ann:d' };
  const environment = { ...kept, ...named, SHOP_SECRET: `${secret}\n`, ETCD_ENCRYPT: encrypt, RPC_KEY: 'bin' };
  assert.deepEqual(childEnvironment(resolveNodeConfig(options), environment), kept);
});
