/**
 * Lets the voters see the end of a process that exits without stopping its nodes, as after an uncaught exception
 * (ownership.md O-45). At the `exit` event, other listeners and worker threads can still work on the shards. The node
 * therefore only announces connections that the kernel closes with the process.
 */
import { connect, isIP } from 'node:net';
import { isMainThread } from 'node:worker_threads';
import { runtimeName } from '../../io/runtime.ts';
import { connectionName } from '../../io/transport/exit-watch.ts';
import type { Endpoint } from '../../model/endpoint.ts';

/** Starts a node's announcement, and returns a function that blocks until it is sent or the deadline has passed. */
export type Handover = () => (deadlineMs: number) => void;

/** How long the exit of a process can be delayed. If that is not enough, the shards wait for the lease. */
export const EXIT_DELAY_MS = 100;

const handovers: Set<Handover> = new Set();

/** Runs `handover` when the process exits, until the returned function is called. */
export function handOverAtExit(handover: Handover): () => void {
  // A worker's sockets are closed with that thread, and other runtimes may close all sockets before their threads end.
  if (!isMainThread || runtimeName() !== 'Node.js') return () => undefined;
  if (handovers.size === 0) process.on('exit', onExit);
  handovers.add(handover);
  return () => {
    if (handovers.delete(handover) && handovers.size === 0) process.off('exit', onExit);
  };
}

function onExit(): void {
  const deadlineMs = performance.now() + EXIT_DELAY_MS;
  for (const wait of [...handovers].map((handover) => handover())) wait(deadlineMs);
}

/**
 * Opens a connection that stays open until every thread of the process has ended, because an exiting process stops its
 * workers but leaves the main thread's sockets to the kernel. Returns its name, or undefined if it could not be opened.
 */
export function connectUntilExit(to: Endpoint): string | undefined {
  const family = isIP(to.host);
  if (family === 0) return undefined;
  // For an IP address, Node.js would connect in the next tick, which never comes. After a lookup, it does so at once.
  const socket = connect({
    host: 'voter.invalid',
    port: to.port,
    autoSelectFamily: false,
    lookup: (_name, _options, found) => found(null, to.host, family),
  });
  // These matter only if the process keeps running, because other code has emitted the event.
  socket.on('error', () => undefined).unref();
  const { localAddress: host, localPort: port } = socket;
  return host === undefined || !port ? undefined : connectionName({ host, port }, to);
}
