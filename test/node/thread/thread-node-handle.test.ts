import assert from 'node:assert/strict';
import { it } from 'node:test';
import { utf8 } from '../../../src/base/bytes.ts';
import { SystemClock } from '../../../src/io/system-clock.ts';
import {
  type ThreadMemory,
  threadWords,
  type ViewAndStats,
  WORD_PLACEMENT,
} from '../../../src/node/thread/thread-messages.ts';
import { ThreadNodeHandle } from '../../../src/node/thread/thread-node-handle.ts';
import { ViewSender } from '../../../src/node/thread/thread-view.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import { fakeView } from '../../fake-node-handle.ts';

it('a write that is in progress when the thread exits has an unknown outcome', async () => {
  const memory = { ownership: new SharedArrayBuffer(1_024) } as unknown as ThreadMemory;
  const readings = { view: new ViewSender().respond(fakeView({ id: 'n1' }), 0), stats: {} } as ViewAndStats;
  const handle = new ThreadNodeHandle(
    { memory, clock: new SystemClock(), post: () => undefined, read: () => undefined },
    readings,
  );
  const mutation = { kind: 'put', key: utf8('a'), value: utf8('1'), prevKv: false } as const;
  const request = { kind: 'mutate', mutation, session: undefined } as const;
  const inProgress = handle.kv(request);
  handle.end(readings);
  await assert.rejects(inProgress, { code: 'FUNK_OUTCOME_UNKNOWN' });
  await assert.rejects(handle.kv(request), { code: 'FUNK_STOPPED' });
});

it('reads the leader from the thread only after it has changed, or if the thread did not respond', () => {
  const memory = { ownership: new SharedArrayBuffer(1_024), words: threadWords() } as ThreadMemory;
  const sender = new ViewSender();
  const thread = { leader: 'n1', reads: 0, isResponding: true };
  const delta = (): ViewAndStats['view'] =>
    sender.respond({ ...fakeView({ id: 'n1' }), leader: thread.leader as NodeId }, 0);
  const read = () => {
    thread.reads += 1;
    return thread.isResponding ? ({ kind: 'view', seq: 0, view: delta() } as const) : undefined;
  };
  const link = { memory, clock: new SystemClock(), post: () => undefined, read };
  const handle = new ThreadNodeHandle(link, { view: delta(), stats: {} } as ViewAndStats);
  const readTwice = (): unknown[] => [handle.placement.leader, handle.placement.leader, thread.reads];
  assert.deepEqual(readTwice(), ['n1', 'n1', 1]);
  Object.assign(thread, { leader: 'n2', isResponding: false });
  Atomics.add(new Int32Array(memory.words), WORD_PLACEMENT, 1);
  assert.deepEqual(readTwice(), ['n1', 'n1', 3]);
  thread.isResponding = true;
  assert.deepEqual(readTwice(), ['n2', 'n2', 4]);
});
