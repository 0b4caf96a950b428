/** Tests the log's link to the disk thread, including that it transfers only memory that it owns. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Term } from '../../../src/model/ids.ts';
import type { SnapshotMeta } from '../../../src/model/cluster/log.ts';
import { PART_BYTES } from '../../../src/model/cluster/snapshot-parts.ts';
import { DiskLog, type LogLink } from '../../../src/io/storage/disk-log.ts';
import type { LogReply, LogRequest } from '../../../src/io/storage/disk-log-messages.ts';

/** A link that records posted requests and responds with success. */
class RecordingLink implements LogLink {
  readonly posted: { readonly request: LogRequest; readonly transfer: readonly ArrayBuffer[] }[] = [];
  #listener: (reply: LogReply) => void = () => undefined;
  #onGone: (error: Error) => void = () => undefined;

  post(request: LogRequest, transfer: readonly ArrayBuffer[]): void {
    this.posted.push({ request, transfer });
    this.#listener({ kind: 'done', ids: [request.id] } as unknown as LogReply);
  }

  onReply(listener: (reply: LogReply) => void): void {
    this.#listener = listener;
    listener({ kind: 'opened', recovered: {} } as unknown as LogReply);
  }

  onGone(listener: (error: Error) => void): void {
    this.#onGone = listener;
  }

  say(reply: LogReply): void {
    this.#listener(reply);
  }

  async end(): Promise<void> {
    this.#onGone(new Error('the thread has ended'));
  }
}

/** A link that delivers the last response and the thread's exit in the same turn, as can happen on a busy machine. */
class BusyLink extends RecordingLink {
  override post(request: LogRequest, transfer: readonly ArrayBuffer[]): void {
    setImmediate(() => {
      super.post(request, transfer);
      void this.end();
    });
  }
}

describe('the disk thread', () => {
  it('reports a failure once, even if no call is pending, and does not report a requested shutdown', async () => {
    const told = [] as string[];
    const link = new RecordingLink();
    const log = await DiskLog.openWith(link, undefined);
    log.onFailure(({ message }) => told.push(message));
    link.say({ kind: 'failed', failure: { kind: 'disk', operation: 'sync', path: '/wal/1', errno: 'EIO' } });
    link.say({ kind: 'failed', failure: { kind: 'disk', operation: 'sync', path: '/wal/1', errno: 'EIO' } });
    assert.equal(told.length, 1);
    assert.match(told[0] ?? '', /sync of \/wal\/1 failed: EIO/);
    await assert.rejects(log.persist({ batchSeq: 1, underTerm: 1 as Term }), /EIO/);
    log.onFailure(({ message }) => told.push(`late: ${message}`));
    assert.equal(told.length, 2, 'whoever comes later hears it at once');

    const ended = await DiskLog.openWith(new RecordingLink(), undefined);
    ended.onFailure(({ message }) => told.push(message));
    await ended.close();
    assert.equal(told.length, 2);
  });

  it('exits on close without reporting a failure, unless it exits before responding', async () => {
    const told: string[] = [];
    const closed = await DiskLog.openWith(new BusyLink(), undefined);
    closed.onFailure(({ message }) => told.push(message));
    await closed.close();
    assert.equal(told.length, 0);

    const link = new RecordingLink();
    link.post = () => void link.end();
    const lost = await DiskLog.openWith(link, undefined);
    lost.onFailure(({ message }) => told.push(message));
    await assert.rejects(lost.close(), /the thread has ended/);
    assert.deepEqual(told, ['the thread has ended']);
  });

  it('receives snapshots in their own memory, even if they arrived in a pooled Buffer', async () => {
    const link = new RecordingLink();
    const log = await DiskLog.openWith(link, undefined);
    // A small Buffer is a slice of a pool, which would be posted as a whole.
    const pooled = Buffer.from('the state of the cluster');
    assert.ok(pooled.buffer.byteLength > pooled.length);
    const meta = {} as SnapshotMeta;
    await log.installSnapshot(meta, pooled);
    await log.saveSnapshot(meta, pooled, 1);
    assert.equal(link.posted.length, 2);
    for (const { request, transfer } of link.posted) {
      assert.ok('bytes' in request && typeof request.bytes !== 'string');
      assert.deepEqual(transfer, []);
      assert.notEqual(request.bytes.buffer, pooled.buffer);
      assert.deepEqual([...request.bytes], [...pooled]);
      assert.equal(request.bytes.buffer.byteLength, pooled.length);
    }
  });

  it('gets copies of snapshot parts, and takes over only a large whole snapshot', async () => {
    const link = new RecordingLink();
    const log = await DiskLog.openWith(link, undefined);
    const meta = {} as SnapshotMeta;
    const large = new Uint8Array(8 * 1024 * 1024);
    const bytes = new Uint8Array(PART_BYTES);
    await log.snapshotPart({ kind: 'write', draft: 'own', meta, size: large.length, offset: 0, bytes });
    await log.saveSnapshot(meta, large, 1);
    assert.deepEqual(link.posted[0]?.transfer, []);
    assert.equal(link.posted[1]?.transfer[0], large.buffer);
  });
});
