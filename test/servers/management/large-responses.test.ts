/** Tests how large `funk.v1.Kv` responses are written to a call. */
import assert from 'node:assert/strict';
import { Writable } from 'node:stream';
import { it } from 'node:test';
import { setImmediate as nextIteration } from 'node:timers/promises';
import { serviceDefinition } from '../../../src/api/management/service-definition.ts';
import type { KeyValue } from '../../../src/model/kv.ts';
import { createLargeResponseInterceptor, largeResponse } from '../../../src/servers/management/large-responses.ts';
import { failTest } from '../../fake-failures.ts';

const KV: KeyValue = {
  key: Buffer.from('k'),
  value: Buffer.alloc(200_000),
  createRevision: 2,
  modRevision: 2,
  version: 1,
};
const RESULT = { kind: 'range', kvs: Array<KeyValue>(10).fill(KV), more: false, count: 10 } as const;

/** Sends a large response through the interceptor. */
function send(call: object, release: () => void, onSent: () => void): void {
  const intercepted = createLargeResponseInterceptor(failTest)({ path: '/funk.v1.Kv/Range' } as never, call as never);
  const lists = { listOf: () => undefined, release };
  intercepted.sendMessage(largeResponse({ kind: 'done', revision: 2, result: RESULT, lists }), onSent);
}

it('a large response waits for its client, and is released when the stream closes', async () => {
  const stream = new Writable({ write: () => undefined });
  const released = new Promise<void>((resolve) => {
    send({ stream, sendMessage: assert.fail, sendMetadata: () => undefined }, resolve, () =>
      assert.fail('it was sent'),
    );
  });
  for (let i = 0; i < 30; i++) await nextIteration();
  assert.ok(stream.writableLength > 200_000 && stream.writableLength < 400_000, `${stream.writableLength} bytes`);
  stream.destroy();
  await released;
});

it('a large response is sent as one message if grpc-js does not expose the stream', async () => {
  const bytes = await new Promise<Buffer>((resolve) =>
    send(
      { sendMessage: resolve },
      () => undefined,
      () => undefined,
    ),
  );
  const range = serviceDefinition('funk.v1.Kv')['Range'];
  assert(range !== undefined);
  const { kvs, count } = range.responseDeserialize(range.responseSerialize(bytes));
  assert.deepEqual([kvs, count], [RESULT.kvs, 10]);
});
