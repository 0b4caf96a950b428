import assert from 'node:assert/strict';
import { readlinkSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { it } from 'node:test';
import { HOST_NETWORK } from './network-isolation.ts';

const hostNetwork: string | undefined = process.env[HOST_NETWORK];
const skip = hostNetwork === undefined && 'network namespaces need Linux and root';

it('runs a test file in its own network namespace, which has only loopback', { skip }, () => {
  assert.notEqual(readlinkSync('/proc/self/ns/net'), readlinkSync(hostNetwork as string));
  assert.deepEqual(Object.keys(networkInterfaces()), ['lo']);
});
