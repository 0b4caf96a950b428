import assert from 'node:assert/strict';
import { it } from 'node:test';
import { utf8 } from '../../../src/base/bytes.ts';
import { SystemClock } from '../../../src/io/system-clock.ts';
import type { ViewAndStats, ThreadMemory } from '../../../src/node/thread/thread-messages.ts';
import { ThreadNodeHandle } from '../../../src/node/thread/thread-node-handle.ts';
import { ViewSender } from '../../../src/node/thread/thread-view.ts';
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
