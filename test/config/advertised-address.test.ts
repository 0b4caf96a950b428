import assert from 'node:assert/strict';
import type { NetworkInterfaceInfo } from 'node:os';
import { describe, it } from 'node:test';
import { localEndpoint } from '../../src/model/node/local-endpoint.ts';
import { type NodeConfig, type NodeOptions, resolveNodeConfig } from '../../src/config/node-config.ts';
import { withInterface } from '../../src/config/options/endpoints.ts';
import { formatEndpoint } from '../../src/model/endpoint.ts';
import { OwnServices } from '../../src/node/library/own-services.ts';

const OWN = '172.17.0.2';
const SECOND = '192.168.56.11';
const PUBLIC = '203.0.113.5';

function resolve(options: NodeOptions): NodeConfig {
  const entry = (address: string, internal = false): NetworkInterfaceInfo[] => [
    { address, internal, family: 'IPv4', netmask: '255.255.255.0', mac: '', cidr: `${address}/24` },
  ];
  const interfaces = { lo: entry('127.0.0.1', true), eth0: entry(OWN), eth1: entry(SECOND) };
  return resolveNodeConfig(options, { host: { interfaces, routes: '', stateHome: '' } });
}

function hosts({ endpoints }: NodeConfig, side: 'bind' | 'advertise'): string[] {
  return [...new Set(Object.values(endpoints).map((endpoint) => endpoint[side].host))];
}

describe('the advertised address', () => {
  for (const key of ['advertise', 'serfEndpointAdvertise']) {
    it(`applies to every endpoint behind NAT (${key})`, () => {
      const config = resolve({ [key]: `${PUBLIC}:17946`, httpEndpoint: '0.0.0.0:80' });
      assert.deepEqual(hosts(config, 'advertise'), [PUBLIC]);
      assert.deepEqual(hosts(config, 'bind'), [OWN, '0.0.0.0']);
      assert.deepEqual([config.endpoints.serf.advertise.port, config.endpoints.raft.advertise.port], [17_946, 0]);
    });

    it(`selects the interface that has it (${key})`, () => {
      const config = resolve({ [key]: SECOND });
      assert.deepEqual([hosts(config, 'bind'), hosts(config, 'advertise')], [[SECOND], [SECOND]]);
    });
  }

  it("yields to an endpoint's own option, and skips endpoints on loopback", () => {
    const { endpoints } = resolve({ advertise: PUBLIC, clientEndpointAdvertise: 'db:1', httpEndpoint: '127.0.0.1:2' });
    assert.deepEqual([endpoints.client.advertise.host, endpoints.http.advertise.host], ['db', '127.0.0.1']);
  });

  it('is not taken from gossip for an endpoint that has its own network', () => {
    const { endpoints } = resolve({ serfEndpointAdvertise: PUBLIC, raftEndpoint: `${SECOND}:7947` });
    assert.equal(endpoints.raft.advertise.host, SECOND);
  });

  it('must be an IP address that can be dialed', () => {
    for (const advertise of ['0.0.0.0', '::', 'node1.example.com', ':7946', `${PUBLIC}:70000`])
      assert.throws(() => resolve({ advertise }), /advertise: .*an IP address that other machines can reach/);
    assert.deepEqual(hosts(resolve({ advertise: '2001:db8::1' }), 'advertise'), ['2001:db8::1']);
  });

  it('is not used for connections from the node to itself', () => {
    const config = resolve({ advertise: PUBLIC, clientEndpointAdvertise: `${PUBLIC}:12379` });
    const local = localEndpoint(config, 'client', { host: PUBLIC, port: 12_379 });
    assert.equal(formatEndpoint(local), `${OWN}:2379`);
  });
});

describe("an application's endpoints", () => {
  async function publish(config: NodeConfig): Promise<{ services: OwnServices; values: () => unknown[] }> {
    const tags = new Map<string, string | undefined>();
    const services = new OwnServices(async (changes) => {
      for (const [tag, value] of changes) tags.set(tag, value);
    });
    for (const host of [undefined, '::', OWN, 'db']) await services.publish(`ep.${host}`, { host, port: 80 }, config);
    return { services, values: () => [...tags.values()] };
  }

  it('have the advertised address unless they name another host', async () => {
    const { values } = await publish(resolve({ advertise: PUBLIC }));
    assert.deepEqual(values(), [`${PUBLIC}:80`, `${PUBLIC}:80`, `${PUBLIC}:80`, 'db:80']);
  });

  it('follow the node unless they were withdrawn', async () => {
    const config = resolve({});
    const { services, values } = await publish(config);
    await services.setTags(new Map([['ep.::', undefined]]));
    await services.move(config, withInterface(config, { name: 'eth1', address: SECOND, chosenBy: 'first address' }));
    assert.deepEqual(values(), [`${SECOND}:80`, undefined, `${SECOND}:80`, 'db:80']);
  });
});
