/** Tests that the management port counts a request's items before it decodes them. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { MethodDefinition } from '@grpc/grpc-js';
import { loadProtos } from '../../../src/api/management/protos.ts';

const { kv, node, ownership } = loadProtos();
const TOO_LARGE = { code: 'FUNK_TOO_LARGE' };

function roundTrip<Request>(
  method: Pick<MethodDefinition<Request, never>, 'requestSerialize'> & { requestDeserialize(bytes: Buffer): unknown },
  request: NoInfer<Request>,
): void {
  method.requestDeserialize(method.requestSerialize(request));
}

describe('the items of a request', () => {
  it('include nested messages and the elements of lists', () => {
    const txn = (count: number) => ({ success: Array(count).fill({ put: { key: Buffer.from('k') } }) });
    roundTrip(kv.Txn, txn(5_000));
    assert.throws(() => roundTrip(kv.Txn, txn(5_001)), TOO_LARGE);
    roundTrip(node.Query, { nodes: Array(10_000).fill('n') });
    assert.throws(() => roundTrip(node.Query, { nodes: Array(10_001).fill('n') }), TOO_LARGE);
  });

  it('include packed numbers and the entries of maps', () => {
    const released = (count: number) => ({ released: { groups: [{ shards: Array(count).fill(1) }] } });
    roundTrip(ownership.Own, released(262_142));
    assert.throws(() => roundTrip(ownership.Own, released(262_143)), TOO_LARGE);
    // The field `load` has 2^20 bytes of empty entries.
    const [tag = 0] = ownership.Own.requestSerialize({ load: {} });
    const entries = Buffer.alloc(2 ** 20, Buffer.of(0x0a, 0));
    assert.throws(
      () => ownership.Own.requestDeserialize(Buffer.concat([Buffer.of(tag, 0x80, 0x80, 0x40), entries])),
      TOO_LARGE,
    );
  });

  it('do not include the bytes of a value', () => {
    roundTrip(kv.Put, { key: Buffer.from('k'), value: Buffer.alloc(1_000_000, Buffer.of(0x0a, 0)) });
  });

  it('are counted as the decoder reads them, even if their tags have another wire type', () => {
    assert.throws(() => kv.Txn.requestDeserialize(Buffer.alloc(100_000, Buffer.of(0x10, 0))), TOO_LARGE);
  });
});
