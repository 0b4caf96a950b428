/** Tests that flow control slows a client down, and that only calls that make no progress are ended. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate as nextIteration } from 'node:timers/promises';
import type { Steps } from '../../../src/base/steps.ts';
import { ERROR, SETTING } from '../../../src/io/grpc/http2/protocol.ts';
import type { LargeReply } from '../../../src/io/grpc/large-reply.ts';
import { ListExpiredError } from '../../../src/model/kv/item-list.ts';
import type { MessagePart } from '../../../src/wire/etcd/message-parts.ts';
import { CHAT, call, FrameClient, frame, HOLD, headers, numbers, SAY, setting } from './frame-client.ts';

const CHUNK_BYTES = 10_000;
const RESET = `reset ${ERROR.cancel}`;

/** A large reply that counts the chunks that it has produced. */
class CountedReply implements LargeReply {
  readonly parts: Steps<readonly MessagePart[]>;
  heldBytes = 0;
  produced = 0;
  releases = 0;
  expiresAfter: number = Number.POSITIVE_INFINITY;

  constructor(count: number) {
    this.parts = this.#measure(count);
  }

  release(): void {
    this.releases += 1;
  }

  *#measure(count: number): Steps<readonly MessagePart[]> {
    yield;
    return [{ field: 1, length: count * CHUNK_BYTES, chunks: () => this.#chunks(count) }];
  }

  *#chunks(count: number): Generator<Uint8Array> {
    while (this.produced < count) {
      if (this.produced >= this.expiresAfter) throw new ListExpiredError();
      this.produced += 1;
      yield Buffer.alloc(CHUNK_BYTES, 'x');
    }
  }
}

/** Opens a connection on which calls can send only what {@link grant} allows. */
function open(limits: Parameters<typeof FrameClient.open>[0] = {}): FrameClient {
  const client = FrameClient.open(limits);
  client.send(setting(SETTING.initialWindowSize, 0), frame('windowUpdate', 0, 0, numbers(100_000_000)));
  return client;
}

function grant(client: FrameClient, id: number, bytes: number): void {
  client.send(frame('windowUpdate', 0, id, numbers(bytes)));
}

function startReply(client: FrameClient, id: number, reply: CountedReply): CountedReply {
  client.send(call(id, HOLD, ''));
  client.held.at(-1)?.replyLarge(reply);
  return reply;
}

/** Lets the large replies run until they are blocked. Each iteration of the event loop runs at least one step. */
async function settle(client: FrameClient): Promise<void> {
  for (let i = 0; i < 40; i++) {
    await nextIteration();
    client.read();
  }
}

describe('a congested connection', () => {
  it('serves all calls that make progress, and resets only those that do not', () => {
    const client = open({ unreadBytes: 100_000 });
    client.send(headers(1, CHAT), headers(3, CHAT));
    const [stalled, slow] = client.held;
    for (const stream of [stalled, stalled, slow, slow]) assert.equal(stream?.send(Buffer.alloc(60_000)), false);
    client.send(call(5, SAY, 'x'.repeat(5_000)));
    grant(client, 5, 6_000);
    for (let second = 0; second < 60; second++) {
      grant(client, 3, 1_000);
      client.wait(1_000);
    }
    const replies = client.replies();
    assert.deepEqual(
      [1, 3, 5].map((id) => replies.get(id)?.end),
      [RESET, undefined, '0'],
    );
    assert.equal(client.connection.sender.unsentBytes, 60_010);
    // Without congestion, a stream may pause for any length of time.
    client.wait(600_000);
    assert.equal(slow?.isOver, false);
  });

  it('does not reset a call that is waiting for its turn', () => {
    const client = FrameClient.open({ unreadBytes: 100_000 });
    for (let id = 1; id < 40; id += 2) client.send(call(id, HOLD, ''));
    for (const one of client.held) one.reply(Buffer.alloc(60_000));
    while (client.connection.callCount > 0) {
      grant(client, 0, 16_384);
      client.wait(4_000);
    }
    assert.deepEqual(new Set([...client.replies().values()].map(({ end }) => end)), new Set(['0']));
  });

  it('limits the data that pausing cannot prevent', () => {
    const client = open({ unreadBytesMax: 100_000 });
    client.send(headers(1, CHAT), call(3, HOLD, ''), call(5, HOLD, ''));
    for (let i = 0; i < 3; i++) client.held[0]?.send(Buffer.alloc(60_000));
    assert.equal(client.log.at(-1), 'cancelled');
    client.held[1]?.reply(Buffer.alloc(70_000));
    client.held[2]?.reply(Buffer.from('small'));
    client.read();
    assert.match(client.endOf(3), /^8 the client is not reading its responses: the request was executed/);
    assert.ok(client.connection.sender.unsentBytes < 130_000);
    client.wait(31_000);
    assert.deepEqual([client.endOf(1), client.connection.sender.unsentBytes], [RESET, 0]);
  });
});

describe('a large reply', () => {
  it('is encoded only as fast as the client reads it', async () => {
    const client = open();
    const reply = startReply(client, 1, new CountedReply(10));
    grant(client, 1, 25_000);
    await settle(client);
    assert.deepEqual([reply.produced, reply.releases], [3, 0]);
    grant(client, 1, 100_000);
    await settle(client);
    assert.deepEqual(client.replies().get(1), { messages: ['x'.repeat(100_000)], end: '0', text: '' });
    assert.equal(reply.releases, 1);
  });

  it('pauses while the connection is congested', async () => {
    const client = open({ unreadBytes: 5_000 });
    client.send(headers(1, CHAT));
    client.held[0]?.send(Buffer.alloc(6_000));
    const reply = startReply(client, 3, new CountedReply(2));
    grant(client, 3, 100_000);
    await settle(client);
    assert.equal(reply.produced, 0);
    grant(client, 1, 2_000);
    await settle(client);
    assert.equal(client.replies().get(3)?.end, '0');
  });

  it('is released if it is canceled, stalls, expires or loses its connection', async () => {
    const client = open();
    const replies = [1, 3, 5, 7].map((id) => startReply(client, id, new CountedReply(10)));
    const releases = (): number[] => replies.map((reply) => reply.releases);
    (replies[2] as CountedReply).expiresAfter = 1;
    for (const id of [1, 3, 5, 7]) grant(client, id, 15_000);
    await settle(client);
    client.send(frame('rstStream', 0, 1, numbers(ERROR.cancel)));
    assert.deepEqual(releases(), [1, 0, 1, 0]);
    client.wait(20_000);
    grant(client, 7, 1_000);
    client.wait(11_000);
    assert.deepEqual(releases(), [1, 1, 1, 0]);
    const resets = client.frames.filter(({ type }) => type === 'rstStream').map(({ id }) => id);
    assert.deepEqual(resets, [5, 3]);
    client.connection.cancelCalls();
    assert.deepEqual([releases(), client.connection.sender.unsentBytes], [[1, 1, 1, 1], 0]);
  });
});
