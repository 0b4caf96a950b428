import assert from 'node:assert/strict';
import { it } from 'node:test';
import { thisHost } from '../../src/config/host-interface.ts';
import { resolveNodeConfig } from '../../src/config/node-config.ts';

it("a loopback node listens on the machine's own name as given, so that 127.0.0.1 stays free for a second URL", () => {
  const host = { ...thisHost(), isOwnName: (name: string) => name === 'pi1' };
  const { endpoints } = resolveNodeConfig({ interface: '127.0.0.1', clientEndpoint: 'pi1:2379' }, { host });
  assert.deepEqual(endpoints.client.bind, { host: 'pi1', port: 2379 });
});
