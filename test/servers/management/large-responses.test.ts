/** Tests how large `funk.v1.Kv` responses are written to a call. */
import assert from 'node:assert/strict';
import { constants } from 'node:http2';
import { Writable } from 'node:stream';
import { describe, it } from 'node:test';
import { setImmediate as nextIteration } from 'node:timers/promises';
import { type StatusObject, status } from '@grpc/grpc-js';
import { serviceDefinition } from '../../../src/api/management/service-definition.ts';
import { ListExpiredError } from '../../../src/model/kv/item-list.ts';
import type { KeyValue } from '../../../src/model/kv/kv.ts';
import { createLargeResponseInterceptor, largeResponse } from '../../../src/servers/management/large-responses.ts';

const KV: KeyValue = {
  key: Buffer.from('k'),
  value: Buffer.alloc(200_000),
  createRevision: 1,
  modRevision: 1,
  version: 1,
};
const RESULT = { kind: 'range', kvs: Array<KeyValue>(10).fill(KV), more: true, count: 12 } as const;
const RANGE = serviceDefinition('funk.v1.Kv')['Range'] ?? assert.fail();

/** Sends a large response through the interceptor, and records what happens. Reading its pairs throws `error`. */
function send(stream: Writable | undefined, error?: Error): { events: string[]; messages: Buffer[] } {
  const events: string[] = [];
  const messages: Buffer[] = [];
  const close = (code: number): number => events.push(code === constants.NGHTTP2_CANCEL ? 'reset' : 'closed');
  const call = {
    stream: stream && Object.assign(stream, { close }),
    sendMessage: (bytes: Buffer, onSent: () => void) => void (messages.push(bytes) && onSent()),
    sendMetadata: () => void (events.push('headers') && Object.assign(stream ?? {}, { headersSent: true })),
    sendStatus: ({ code }: StatusObject) => events.push(status[code]),
  };
  const intercept = createLargeResponseInterceptor((_error, operation) => void events.push(`bug in ${operation}`));
  const lists = {
    listOf: () => (error === undefined ? undefined : { length: 1, read: () => assert.fail(error) }),
    release: () => void events.push('released'),
  };
  const response = largeResponse({ kind: 'done', revision: 2, result: RESULT, lists });
  intercept({ path: '/funk.v1.Kv/Range' } as never, call as never).sendMessage(response, () => events.push('sent'));
  return { events, messages };
}

async function settle(): Promise<void> {
  for (let i = 0; i < 100; i++) await nextIteration();
}

function unread(): Writable {
  return new Writable({ write: () => undefined });
}

describe('a large response', () => {
  it('arrives whole, in chunks or, if grpc-js does not expose the stream, as one message', async (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] });
    const chunks: Buffer[] = [];
    const stream = new Writable({ write: (chunk: Buffer, _, done) => void (chunks.push(chunk) && setImmediate(done)) });
    const [chunked, whole] = [send(stream), send(undefined)];
    await settle();
    t.mock.timers.tick(30_000);
    assert.deepEqual(chunked, { events: ['headers', 'released', 'sent'], messages: [] });
    assert.deepEqual(
      [whole.events, stream.eventNames().filter((name) => stream.listenerCount(name))],
      [['released', 'sent'], []],
    );
    const framed = Buffer.concat(chunks);
    assert.equal(framed.readUInt32BE(1), framed.length - 5);
    for (const bytes of [framed.subarray(5), RANGE.responseSerialize(whole.messages[0])])
      assert.deepEqual(RANGE.responseDeserialize(bytes), { revision: 2, kvs: RESULT.kvs, more: true, count: 12 });
  });

  it('waits for its client, and is released when the stream closes', async () => {
    const stream = unread();
    const { events } = send(stream);
    await settle();
    assert.ok(stream.writableLength > 200_000 && stream.writableLength < 400_000, `${stream.writableLength} bytes`);
    stream.destroy();
    await settle();
    assert.deepEqual(events, ['headers', 'released']);
  });

  it('is released without being sent if the call has ended', async () => {
    assert.deepEqual([send(unread().destroy()).events, send(unread().end()).events], [['released'], ['released']]);
    const stream = unread();
    const { events } = send(stream);
    stream.write('x');
    stream.end();
    await settle();
    assert.deepEqual(events, ['released']);
  });

  it('is reset if its client reads nothing for 30 s', async (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] });
    const { events } = send(unread());
    await settle();
    t.mock.timers.tick(29_999);
    assert.deepEqual(events, ['headers']);
    t.mock.timers.tick(1);
    await settle();
    assert.deepEqual(events, ['headers', 'reset', 'released']);
  });

  it('fails its call if its pairs cannot be read, which is a bug unless they have expired', async () => {
    const bug = 'bug in funk.v1.Kv/Range';
    const sent = [new ListExpiredError(), new Error('a bug')].flatMap((error) => [
      send(unread(), error).events,
      send(undefined, error).events,
    ]);
    await settle();
    assert.deepEqual(sent, [
      ['released', 'reset'],
      ['released', 'INTERNAL'],
      ['released', bug, 'reset'],
      ['released', bug, 'INTERNAL'],
    ]);
  });
});
