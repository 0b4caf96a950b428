/** A worker thread that repeatedly publishes a lease with matching epochs, until it is told to stop. */
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import type { LogIndex } from '../../../../src/model/ids.ts';
import { OwnershipWriter } from '../../../../src/node/thread/shared-ownership.ts';

export interface WriterData {
  readonly memory: SharedArrayBuffer;
  /** A single word that is set to a nonzero value to stop the worker. */
  readonly stop: SharedArrayBuffer;
  readonly shardCount: number;
}

const { memory, stop, shardCount } = workerData as WriterData;
const writer = new OwnershipWriter(memory);
const stopped = new Int32Array(stop);
let writes = 0;
let pauses = 0;
while (Atomics.load(stopped, 0) === 0) {
  writes += 1;
  const epoch = writes as LogIndex;
  // Only odd epochs have a valid lease.
  const mayServeUntil = writes % 2 === 1 ? Number.POSITIVE_INFINITY : Number.NEGATIVE_INFINITY;
  const cluster = { servingEdition: { shardCount }, mayServeUntil, serving: () => epoch };
  writer.publish({ isStopped: false, watch: { ahead: 0 }, cluster });
  // Pause briefly, so that a reader occasionally gets a consistent snapshot.
  for (let i = 0; i < 2_000; i++) pauses += Atomics.load(stopped, 0);
}
(parentPort as MessagePort).postMessage(writes + pauses * 0);
