import assert from 'node:assert/strict';
import { it } from 'node:test';
import { joinOptions } from '../../src/config/join-options.ts';

it('the suggested join options work on any machine, or include a note if the first node is on loopback', () => {
  const elsewhere = joinOptions('10.0.0.1:7946', 'fnk1-a', 'clusterfunk');
  assert.deepEqual(elsewhere, { text: '--join 10.0.0.1:7946 --token fnk1-a', onlyHere: undefined });
  const { text, onlyHere = '' } = joinOptions('127.0.0.1:7946', 'fnk1-a', 'shop');
  assert.equal(text, '--join 127.0.0.1:7946 --token fnk1-a --cluster-name shop --interface 127.0.0.1');
  assert.match(onlyHere, /^Only nodes on this machine can join/);
});
