/** The agent RPC can control the node, so access to it is validated before it starts listening. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ConfigError, type NodeOptions, resolveNodeConfig } from '../../src/config/node-config.ts';

const NODE: NodeOptions = { zeroconf: true, interface: '127.0.0.1' };

function problems(options: NodeOptions): readonly string[] {
  try {
    resolveNodeConfig({ ...NODE, ...options });
    return [];
  } catch (error) {
    assert.ok(error instanceof ConfigError);
    return error.problems;
  }
}

describe('the agent RPC settings', () => {
  it('are disabled by default, and bind a bare port to loopback regardless of the interface', () => {
    assert.equal(resolveNodeConfig(NODE).serfRpc, undefined);
    const config = resolveNodeConfig({ ...NODE, interface: '127.0.0.1', serfRpcAddr: ':7373' });
    assert.deepEqual(config.serfRpc, { bind: { host: '127.0.0.1', port: 7373 }, authKey: undefined });
  });

  it('reject a non-loopback address without a key, unless it is explicitly allowed', () => {
    for (const serfRpcAddr of ['0.0.0.0:7373', '10.0.0.1:7373', '[::]:7373']) {
      assert.match(problems({ serfRpcAddr }).join(), /anyone on the network could control the node/);
      assert.deepEqual(problems({ serfRpcAddr, serfRpcAuth: 'sekret' }), []);
      assert.deepEqual(problems({ serfRpcAddr, serfRpcOpen: true }), []);
    }
    assert.deepEqual(problems({ serfRpcAddr: '127.0.0.1:7373' }), []);
    assert.deepEqual(problems({ serfRpcAddr: '[::1]:7373' }), []);
  });

  it('reject a key without an RPC address', () => {
    assert.match(problems({ serfRpcAuth: 'sekret' }).join(), /requires serfRpcAddr/);
  });
});
