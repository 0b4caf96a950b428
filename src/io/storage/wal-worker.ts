/**
 * The thread that writes a node's log, using synchronous calls (raft.md 12.2). It avoids the Node.js thread pool, which
 * is shared with DNS lookups and other work, and whose tail latency is several times worse. Only `disk-log.ts` starts
 * this thread.
 */
import { parentPort, receiveMessageOnPort, workerData } from 'node:worker_threads';
import type { MessagePort } from 'node:worker_threads';
import { present } from '../../base/assert.ts';
import { releaseBuffer } from '../release-buffer.ts';
import { LogActor } from './disk-log-actor.ts';
import { toLogFailure } from './disk-log-messages.ts';
import type { LogOpenOptions, LogReply, LogRequest } from './disk-log-messages.ts';
import { LogMailbox } from './log-mailbox.ts';
import { SystemDisk } from './system-disk.ts';

/**
 * The idle time after which a seal is written to prove that the last batch is durable (raft.md 11.3). It is longer than
 * the time that a leader spends batching entries. Otherwise, every sync would be followed by a second one.
 */
const SEAL_AFTER_MS = 20;
/** The interval between checks for free space on a full device. */
const SPACE_CHECK_INTERVAL_MS = 1_000;

/**
 * The thread blocks while it waits for requests. At this interval it yields to its event loop, so that V8 can free
 * memory. After being idle for this long, it waits in the event loop instead.
 */
const YIELD_MS = 1_000;
const KEEP_ALIVE_MS = 3_600_000;

const { opening, memory, requests } = workerData as {
  readonly opening: LogOpenOptions;
  readonly memory: SharedArrayBuffer;
  readonly requests: MessagePort;
};
void run(present(parentPort, 'this module must run in a worker thread'), new LogMailbox(memory));

async function run(port: MessagePort, mailbox: LogMailbox): Promise<void> {
  const host = {
    reply: (reply: LogReply) => port.postMessage(mailbox.pack(reply), transferListFor(reply) ?? []),
    now,
    release: releaseBuffer,
  };
  let actor: LogActor;
  try {
    actor = new LogActor(new SystemDisk(), opening, host);
  } catch (error) {
    host.reply({ kind: 'failed', failure: toLogFailure(error) });
    return;
  }
  const fromPort = (): LogRequest =>
    present(
      receiveMessageOnPort(requests),
      'every request counted in the mailbox must be available on the message port',
    ).message as LogRequest;
  // Nothing else keeps the thread alive while it waits. In Deno, a port without a listener is not enough.
  const keepAlive = setInterval(() => undefined, KEEP_ALIVE_MS);
  await serve(actor, mailbox, fromPort);
  clearInterval(keepAlive);
}

async function serve(actor: LogActor, mailbox: LogMailbox, fromPort: () => LogRequest): Promise<void> {
  let isQuiet = true;
  let isCreatingSpare = false;
  let spaceCheckAt = 0;
  let yieldAt = 0;
  /** Reads all pending requests first, so that they are written together. */
  const work = (): void => {
    do {
      for (let next = mailbox.take(fromPort); next !== undefined; next = mailbox.take(fromPort)) {
        actor.submit(next);
        isQuiet = false;
      }
    } while (actor.step());
  };
  for (work(); !actor.isClosed; work()) {
    const at = now();
    const isLowOnSpace = actor.diskSpace !== 'enough';
    if (!isLowOnSpace) spaceCheckAt = at + SPACE_CHECK_INTERVAL_MS;
    if (at >= yieldAt) {
      yieldAt = at + YIELD_MS;
      await new Promise((resolve) => setImmediate(resolve));
    } else if (at >= spaceCheckAt) {
      spaceCheckAt = at + SPACE_CHECK_INTERVAL_MS;
      actor.checkFreeSpace();
      isCreatingSpare = true;
      isQuiet = false;
    } else if (isCreatingSpare) isCreatingSpare = actor.stepSpare();
    else if (!isQuiet) {
      if (mailbox.wait(SEAL_AFTER_MS)) continue;
      actor.seal();
      isQuiet = true;
      isCreatingSpare = true;
    } else if (isLowOnSpace) mailbox.wait(spaceCheckAt - at);
    else if (!mailbox.wait(YIELD_MS)) await mailbox.posted();
  }
}

function now(): number {
  return process.uptime() * 1_000;
}

/** Returns the buffers to transfer with a reply, so that the recovered log is not copied. */
function transferListFor(reply: LogReply): ArrayBuffer[] | undefined {
  if (reply.kind === 'part' && reply.bytes.length > 0) return [reply.bytes.buffer as ArrayBuffer];
  if (reply.kind !== 'opened') return undefined;
  const buffers = new Set<ArrayBufferLike>(reply.recovered.entries.map(({ data }) => data.buffer));
  if (reply.recovered.snapshot !== undefined) buffers.add(reply.recovered.snapshot.bytes.buffer);
  return [...buffers].filter((buffer): buffer is ArrayBuffer => buffer instanceof ArrayBuffer);
}
