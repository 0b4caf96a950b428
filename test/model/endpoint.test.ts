import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { isLoopback, isRoutable } from '../../src/model/endpoint.ts';

describe('isLoopback', () => {
  it('accepts loopback addresses and localhost', () => {
    for (const host of ['127.0.0.1', '127.8.9.10', '127.1', '::1', 'localhost']) assert.ok(isLoopback(host), host);
  });

  it('rejects other addresses, and host names that start like a loopback address', () => {
    for (const host of ['', '0.0.0.0', '::', '10.0.0.127', '127.example.com', '127.0.0.1.example.com'])
      assert.ok(!isLoopback(host), host);
  });
});

describe('isRoutable', () => {
  it('rejects loopback and link-local IPv6 addresses', () => {
    const addresses = ['10.0.0.1', 'fd00::1', '127.0.0.1', '::1', 'fe80::1', 'FEBF::1'];
    assert.deepEqual(addresses.filter(isRoutable), ['10.0.0.1', 'fd00::1']);
  });
});
