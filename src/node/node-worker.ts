/** A node's worker thread, which runs the node and connects it to `ThreadHost`. Only `thread-node.ts` starts it. */
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { present } from '../base/assert.ts';
import { THREAD } from '../io/platform/own-thread.ts';
import { LocalNode } from './local-node.ts';
import type { NodeConfig } from '../config/node-config.ts';
import type { AcquireCall } from '../model/ports/shard-hooks.ts';
import { Ownerships } from './ownership/ownerships.ts';
import { OwnershipWriter } from './thread/shared-ownership.ts';
import { ThreadHost } from './thread/thread-host.ts';
import type { ThreadMemory } from './thread/thread-messages.ts';

/** The thread's `workerData`. */
export interface NodeThreadData {
  readonly config: NodeConfig;
  readonly hasLogger: boolean;
  readonly hasReleaseHook: boolean;
  readonly hasAcquireHook: boolean;
  readonly servesBeforeAcquired: boolean;
  readonly memory: ThreadMemory;
  readonly requests: MessagePort;
  /** The thread starts without the preloads in `NODE_OPTIONS`, but the event handlers that it runs may need them. */
  readonly nodeOptions: string | undefined;
}

THREAD.isOwn = true;
run(present(parentPort, 'this module must run in a worker thread'), workerData as NodeThreadData);

function run(main: MessagePort, data: NodeThreadData): void {
  const { config, hasLogger, hasReleaseHook, hasAcquireHook, servesBeforeAcquired, memory, requests } = data;
  if (data.nodeOptions !== undefined) process.env['NODE_OPTIONS'] = data.nodeOptions;
  const ownership = new OwnershipWriter(memory.ownership);
  const host = new ThreadHost({ main, requests, memory }, () => void node.stop());
  let starting: Promise<void> = Promise.resolve();
  const node = new LocalNode(config, {
    ...(hasLogger && { logger: host.logger() }),
    // Even without a hook, a release must wait if the application has called `owns` in its current event loop turn, so
    // that the work it started can finish.
    onRelease: async (call) => (hasReleaseHook || ownership.hasRecentOwnsCall ? await host.release(call) : []),
    ...(hasAcquireHook && { onAcquire: (call: AcquireCall) => host.acquire(call) }),
    servesBeforeAcquired,
    // In this thread, it receives no events, so the end of `onAcquire` is the only change that it reports.
    ownerships: new Ownerships({}, { onChange: () => host.acquired() }),
    onReloadRequested: () => host.reload(),
    onMoved: (to) => host.moved(to),
    manageWorkload: (request, signal) => host.manageWorkload(request, signal),
    onEvent: (event) => host.send(event),
    publish: (loop) => {
      // An application that sees a new ownership must also find the map that it belongs to.
      host.publish();
      ownership.publish(loop);
    },
    onRunning: (handle, store) => host.run(handle, store, node),
    // After a failed start, this is called before `starting` has settled.
    onClosed: () => void starting.finally(() => host.end()),
  });
  starting = node.start().then(
    () => host.started(undefined),
    (failure: unknown) => host.started({ failure }),
  );
}
