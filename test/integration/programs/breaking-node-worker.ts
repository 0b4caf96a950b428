/**
 * A node worker with two planted failures. It throws an uncaught error when the node gets a tag named `break`, and a
 * turn fails when it is notified of discovered nodes.
 */
import { parentPort } from 'node:worker_threads';
import { Peers } from '../../../src/core/cluster/peers/peers.ts';
import type { RequestInput } from '../../../src/api/node-requests.ts';
import '../../../src/node/node-worker.ts';
import type { ToThread } from '../../../src/node/thread/thread-messages.ts';

parentPort?.on('message', (message: ToThread) => {
  if (message.kind !== 'request' || message.name !== 'setTags') return;
  if (!(message.input as RequestInput<'setTags'>).tags.has('break')) return;
  setImmediate(() => {
    throw new Error('broken as asked');
  });
});

Peers.prototype.onDiscovered = () => {
  throw new TypeError('a planted mistake');
};
