import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { LogReply, LogRequest } from '../../../src/io/storage/disk-log-messages.ts';
import { encodePersistBatch } from '../../../src/io/storage/disk-log-wal.ts';
import { LogMailbox, PAYLOAD_BYTES_MAX } from '../../../src/io/storage/log-mailbox.ts';
import type { LogIndex, Term } from '../../../src/model/ids.ts';
import type { PersistBatch } from '../../../src/model/cluster/log.ts';

const term = 3 as Term;

function append(id: number, size = 100, more: Partial<PersistBatch> = {}): LogRequest {
  const index = (2 ** 40 + id) as LogIndex;
  const entries = [{ index, term, kind: 'command', data: new Uint8Array(size).fill(id) } as const];
  return {
    kind: 'persist',
    id,
    batch: encodePersistBatch({ batchSeq: id, underTerm: term, entries, commitHint: index, ...more }),
  };
}

describe('the log mailbox', () => {
  it('preserves the order of requests, including those that do not fit in a slot', () => {
    const node = new LogMailbox();
    const thread = new LogMailbox(node.memory);
    const requests: LogRequest[] = [
      append(1),
      append(2, 100, { hardState: { term, vote: null } }),
      append(3, PAYLOAD_BYTES_MAX + 1),
      append(4, 100, { truncateFrom: 5 as LogIndex }),
      append(5),
      append(6),
      { kind: 'close', id: 7 },
    ];
    const port: LogRequest[] = [];
    for (const request of requests) node.post(request, () => port.push(request));
    assert.deepEqual(
      port.map(({ id }) => id),
      [2, 3, 4, 5, 7],
    );
    assert.equal(thread.wait(0), true);
    assert.deepEqual(
      requests.map(() => thread.take(() => port.shift() as LogRequest)),
      requests,
    );
    assert.equal(thread.take(assert.fail), undefined);
    assert.equal(thread.wait(0), false);
  });

  it('reuses a slot once its request is answered, individually or with others', () => {
    const node = new LogMailbox();
    const thread = new LogMailbox(node.memory);
    for (const ids of [[1], [2, 3], [4], [5, 6, 7, 8], [9]]) {
      for (const id of ids) node.post(append(id), assert.fail);
      for (const id of ids) assert.deepEqual(thread.take(assert.fail), append(id));
      const reply: LogReply = { kind: 'done', ids, bytes: 4_096, syncMs: 0.25 };
      assert.deepEqual(node.unpack(thread.pack(reply)), reply);
    }
  });
});
