import assert from 'node:assert/strict';
import { it } from 'node:test';
import { machineNames } from '../../../src/io/platform/machine-names.ts';

it("finds the machine's aliases and qualified names, and no other machine's", () => {
  const hosts = '10.0.0.1 web1.example.com web1 # shop.example.com\n10.0.0.2 web2.example.com web2\n';
  const resolver = 'nameserver 10.0.0.53\nsearch fritz.box. .\n';
  assert.deepEqual(machineNames('Web1', hosts, resolver), ['web1', 'web1.example.com', 'web1.fritz.box']);
});
