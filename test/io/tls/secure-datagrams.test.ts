import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SecureDatagrams } from '../../../src/io/tls/secure-datagrams.ts';
import type { PlainConnections } from '../../../src/io/tls/tls-identity.ts';

const OLD = new Uint8Array(32).fill(1);
const NEW = new Uint8Array(32).fill(2);
const PROBE: Uint8Array = Uint8Array.from({ length: 16 }, (_, i) => i);

function by(plain: PlainConnections, ...keys: readonly Uint8Array[]): SecureDatagrams {
  return new SecureDatagrams({ plain }, () => keys);
}

describe('datagrams in a secured cluster', () => {
  it('are accepted from anyone who has one of the cluster’s keys, including during a key rotation', () => {
    const sealed = by('refused', OLD, NEW).seal(PROBE);
    assert.equal(sealed.length, 32);
    assert.deepEqual(by('refused', NEW, OLD).open(sealed), PROBE);
  });

  it('are decoded as empty if they come from anyone else or were modified', () => {
    const ours = by('refused', NEW);
    const changed = Uint8Array.from(ours.seal(PROBE));
    changed[2] = 0;
    for (const bytes of [PROBE, by('refused', OLD).seal(PROBE), changed, new Uint8Array(0), new Uint8Array(2_000)])
      assert.deepEqual(ours.open(bytes), new Uint8Array(0));
  });

  it('are accepted both plain and encrypted while a plain cluster is being secured', () => {
    assert.deepEqual(by('sent', NEW).seal(PROBE), PROBE);
    for (const plain of ['sent', 'accepted'] as const)
      for (const sender of [by('sent', NEW), by('accepted', NEW)])
        assert.deepEqual(by(plain, NEW).open(sender.seal(PROBE)), PROBE);
  });
});
