/**
 * Lets nodes hand over their shards when the process exits without stopping them, as after an uncaught exception
 * (ownership.md O-45). The application's own `exit` listeners may still work on those shards, so this one runs last.
 */
import { EventEmitter } from 'node:events';

/** Starts a node's handover, and returns a function that blocks until it is done or the deadline has passed. */
export type Handover = () => (deadlineMs: number) => void;

/** How long the exit of a process can be delayed. A handover that takes longer falls back to the lease's expiry. */
const WAIT_MS = 100;
/** Marks the listeners of all copies of this package, which would otherwise keep moving behind each other. */
const MARK: unique symbol = Symbol.for('funknode.exitListener');

const handovers: Set<Handover> = new Set();
const onExit: () => void = Object.assign(handOver, { [MARK]: true });

/** Runs `handover` when the process exits, until the returned function is called. */
export function handOverAtExit(handover: Handover): () => void {
  if (handovers.size === 0) process.on('exit', onExit).on('newListener', onNewListener);
  handovers.add(handover);
  return () => {
    if (handovers.delete(handover) && handovers.size === 0)
      process.off('exit', onExit).off('newListener', onNewListener);
  };
}

function onNewListener(event: string | symbol, listener: object): void {
  if (event !== 'exit' || MARK in listener) return;
  // The listener is added only after this event.
  void Promise.resolve().then(() => {
    if (handovers.size > 0) process.off('exit', onExit).on('exit', onExit);
  });
}

function handOver(): void {
  const listeners = process.listeners('exit');
  // A listener that was added just before the exit has yet to run, so the shards must stay until the lease expires.
  if (!listeners.slice(listeners.indexOf(onExit)).every((listener) => MARK in listener)) return;
  // So have the handlers of a package that wraps `emit`, such as signal-exit, through which execa ends its children.
  if (process.emit !== EventEmitter.prototype.emit) return;
  const deadlineMs = performance.now() + WAIT_MS;
  for (const wait of [...handovers].map((handover) => handover())) wait(deadlineMs);
}
