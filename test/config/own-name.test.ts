/** Tests options that are given the machine's own name, on a machine that resolves it to loopback. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { configWarnings, type NodeConfig, type NodeOptions, resolveNodeConfig } from '../../src/config/node-config.ts';
import { ownNameWarning } from '../../src/config/options/endpoints.ts';
import { ownNames } from '../../src/io/platform/own-names.ts';
import { fakeHost } from './machines.ts';

const isOwnName = (host: string): boolean => host === 'pi1';

function resolve(options: NodeOptions): NodeConfig {
  return resolveNodeConfig(options, { host: { ...fakeHost({ has: { eth0: ['10.0.0.5'] } }), isOwnName } });
}

describe("the machine's own name", () => {
  it('is read from the first line of /etc/hosts that has it, if that is a loopback address', () => {
    const debian = '127.0.0.1\tlocalhost\r\n# 10.0.0.9 pi1\n127.0.1.1\tPi1.lan Pi1 wiki # pi1.old\n10.0.0.2 pi2\n';
    for (const own of ['pi1', 'PI1.lan'])
      assert.deepEqual(ownNames(debian, own), { names: ['pi1.lan', 'pi1'], address: '127.0.1.1' });
    for (const own of ['pi2', 'pi', 'localhost']) assert.deepEqual(ownNames(debian, own), { names: [] }, own);
    assert.deepEqual(ownNames(`10.0.0.5 pi1\n${debian}`, 'pi1'), { names: [] });
  });

  for (const name of ['serf', 'raft', 'management', 'liveness', 'http', 'client'] as const)
    it(`means the node's interface in the ${name} endpoint`, () => {
      const { bind, advertise, isPortSet } = resolve({ [`${name}Endpoint`]: 'pi1:8000' }).endpoints[name];
      assert.deepEqual([bind, advertise.host, isPortSet], [{ host: '10.0.0.5', port: 8000 }, '10.0.0.5', true]);
    });

  it('is not taken for an interface with initialCluster, and neither is another name', () => {
    for (const name of ['pi1', 'db.example']) {
      const url = `http://${name}:2380`;
      const config = resolve({ nodeId: 'a', initialCluster: `a=${url}`, raftEndpoint: url });
      assert.deepEqual([config.interface.address, config.wantedInterface], ['10.0.0.5', undefined]);
    }
  });

  it('is rejected with the cause where only an address works', () => {
    for (const [options, message] of [
      [{ serfEndpointAdvertise: 'pi1' }, /^serfEndpointAdvertise: gossip identifies a node by its IP address/],
      [{ serfEndpoint: 'db.example:7946' }, /^serfEndpoint: gossip identifies a node by its IP address/],
      [{ advertise: 'pi1' }, /is not an IP address/],
      [{ interface: 'pi1' }, /"pi1" is not an address or an interface; this machine has .*eth0 10\.0\.0\.5/],
    ] as const)
      assert.throws(() => resolve(options), { exitCode: 78, message });
  });

  it('causes a warning as the advertised liveness address', () => {
    assert.match(configWarnings(resolve({ livenessEndpointAdvertise: 'pi1' })).join(), /only by IP address/);
    assert.doesNotMatch(configWarnings(resolve({ livenessEndpoint: 'pi1:7949' })).join(), /only by IP address/);
  });

  it('causes a warning in the listen addresses that do not follow the interface', () => {
    for (const options of [
      { serfRpcAddr: 'pi1:8000', serfRpcAuth: 'key' },
      { extraClientEndpoints: '127.0.0.1:8000,pi1:8000' },
      { listenMetricsUrls: 'http://pi1:8000' },
    ])
      assert.match(ownNameWarning(resolve(options), isOwnName) ?? '', /other machines cannot reach pi1:8000/);
    assert.equal(ownNameWarning(resolve({ listenMetricsUrls: 'http://0.0.0.0:8000' }), isOwnName), undefined);
  });
});
