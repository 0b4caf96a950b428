/**
 * Tests the queue of notifications for an application that is not reading them. They stay in order and within limits,
 * and every dropped notification is reported.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { LogIndex, ShardId } from '../../../src/model/ids.ts';
import type { NodeEvent } from '../../../src/model/node/node-event.ts';
import { type FromThread, threadWords } from '../../../src/node/thread/thread-messages.ts';
import { ThreadEventReader, ThreadEventQueue } from '../../../src/node/thread/thread-event-queue.ts';

interface Rig {
  readonly queue: ThreadEventQueue;
  /** The messages that have been posted but not yet received. */
  readonly posted: FromThread[];
  /** Receives messages, as the application does, until no more arrive. */
  takeAll(): FromThread[];
}

function rig(): Rig {
  const words = threadWords();
  const posted: FromThread[] = [];
  const queue = new ThreadEventQueue(words, (notice) => posted.push(notice));
  const reader = new ThreadEventReader(words, () => queue.flush());
  return {
    queue,
    posted,
    takeAll: () => {
      const taken: FromThread[] = [];
      for (let notice = posted.shift(); notice !== undefined; notice = posted.shift()) {
        taken.push(notice);
        reader.taken(notice);
      }
      return taken;
    },
  };
}

function warning(number: number): NodeEvent {
  return { kind: 'warning', text: String(number) };
}

function texts(notices: readonly FromThread[]): string[] {
  return notices.map((notice) => {
    if (notice.kind !== 'event') return notice.kind;
    return notice.event.kind === 'warning' ? notice.event.text : notice.event.kind;
  });
}

describe('the event queue of a node in its own thread', () => {
  it('delivers events immediately and in order as long as the application keeps up', () => {
    const { queue, posted, takeAll } = rig();
    for (let i = 0; i < 5_000; i++) {
      queue.sendEvent(warning(i));
      assert.equal(posted.length, 1);
      assert.deepEqual(texts(takeAll()), [String(i)]);
    }
    assert.equal(queue.seq, 5_000);
  });

  it('buffers events during a stall, and delivers them in order afterward', () => {
    const { queue, posted, takeAll } = rig();
    for (let i = 0; i < 8_000; i++) queue.sendEvent(warning(i));
    queue.send({ kind: 'response', id: 1, value: undefined });
    assert.ok(posted.length <= 1_000, `${posted.length} are on the way`);
    const all = Array.from({ length: 8_000 }, (_, i) => String(i));
    assert.deepEqual(texts(takeAll()), [...all, 'response']);
    queue.sendEvent(warning(8_000));
    assert.deepEqual(texts(takeAll()), ['8000']);
  });

  it('drops the oldest events on overflow and reports how many, but never drops a response', () => {
    const { queue, takeAll } = rig();
    for (let i = 0; i < 1_000; i++) queue.sendEvent(warning(i));
    queue.send({ kind: 'response', id: 1, value: undefined });
    for (let i = 1_000; i < 31_000; i++) queue.sendEvent(warning(i));
    queue.sendEvent({ kind: 'stopped', reason: 'left gracefully', exitCode: 0 });
    const told = takeAll();
    const events = told.filter((notice) => notice.kind === 'event');
    const forgotten = events.find(({ event }) => event.kind === 'eventsForgotten');
    assert.ok(forgotten?.event.kind === 'eventsForgotten');
    assert.equal(events.length - 1 + forgotten.event.count, 31_001);
    assert.ok(events.length < 12_000, `${events.length} were kept`);
    // Sequence numbers are strictly increasing, so a consumer that resumes from one of them misses no retained event.
    const numbers = events.map(({ seq }) => seq);
    assert.deepEqual(
      numbers,
      [...new Set(numbers)].sort((a, b) => a - b),
    );
    assert.equal(numbers.at(-1), 31_001);
    assert.equal(told.filter(({ kind }) => kind === 'response').length, 1);
    assert.equal(texts(told).at(-1), 'stopped');
  });

  it('weighs an event by the number of shards that it lists', () => {
    const { queue, posted, takeAll } = rig();
    const shards = Array.from({ length: 10_000 }, (_, shard) => shard as ShardId);
    const started = { kind: 'shardsStarted', layout: { shardCount: 100 }, shards, from: [], isResumed: false } as const;
    for (let i = 0; i < 1_000; i++) queue.sendEvent({ ...started, epoch: i as LogIndex });
    assert.ok(posted.length <= 10, `${posted.length} are on the way`);
    const told = takeAll();
    assert.ok(told.length <= 80, `${told.length} were kept`);
    const forgotten = told.flatMap((notice) => (notice.kind === 'event' ? [notice.event] : []));
    assert.ok(forgotten.some((event) => event.kind === 'eventsForgotten' && event.count + told.length - 1 === 1_000));
  });

  it('also counts dropped log lines', () => {
    const { queue, takeAll } = rig();
    const line = { kind: 'log', components: ['http'], level: 'info', event: 'seen', fields: {} } as const;
    for (let i = 0; i < 20_000; i++) queue.send(line);
    const told = takeAll();
    const said = told.find((notice) => notice.kind === 'log' && notice.event === 'linesForgotten');
    assert.ok(said?.kind === 'log');
    assert.equal(Number(said.fields['count']) + told.length - 1, 20_000);
  });

  it('withdraws an undelivered release when a newer one arrives', () => {
    const { queue, posted } = rig();
    for (let i = 0; i < 1_100; i++) queue.sendEvent(warning(i));
    const release = (id: number): FromThread => ({
      kind: 'release',
      id,
      call: { layout: { shardCount: 100 }, version: 1 as LogIndex, shards: [], epochs: [], to: [], deadlineMs: 0 },
    });
    queue.send(release(1));
    assert.deepEqual(
      queue.withdraw(({ kind }) => kind === 'release'),
      [release(1)],
    );
    queue.send(release(2));
    const { length } = posted.filter(({ kind }) => kind === 'release');
    assert.equal(length, 0);
  });

  it('sends a payload without the rest of the packet that it arrived in', () => {
    const { queue, takeAll } = rig();
    const packet = new Uint8Array(65_536).fill(7);
    const payload = packet.subarray(100, 104);
    queue.sendEvent({ kind: 'userEvent', lamportTime: 1, name: 'deploy', payload, coalesce: true });
    const [notice] = takeAll();
    assert.ok(notice?.kind === 'event' && notice.event.kind === 'userEvent');
    assert.deepEqual([...notice.event.payload], [7, 7, 7, 7]);
    assert.equal(notice.event.payload.buffer.byteLength, 4);
  });
});
