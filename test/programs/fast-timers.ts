/**
 * A module for `node --import` that runs timers of five minutes or more at ten hours per second, and intervals of a
 * second or more at 20 times their speed. Shorter timeouts and the clocks are unchanged, so Raft and TLS still work.
 * Once per simulated day, it prints the number of event listeners and the memory in use. It needs `--expose-gc`.
 */
import { EventEmitter } from 'node:events';
import { isMainThread } from 'node:worker_threads';

const SPEED = 36_000;
const DAY_MS = 86_400_000;

function accelerate(): void {
  const { setTimeout: timeout, setInterval: interval } = globalThis;
  const scaled = (ms: number, otherwise: number): number => (ms >= 300_000 ? ms / SPEED : otherwise);
  Object.assign(globalThis, {
    setTimeout: (run: () => void, ms: number, ...rest: []) => timeout(run, scaled(ms, ms), ...rest),
    setInterval: (run: () => void, ms: number, ...rest: []) =>
      interval(run, scaled(ms, ms >= 1_000 ? ms / 20 : ms), ...rest),
  });
}

function reportDaily(): void {
  const seen = new WeakSet<EventEmitter>();
  const emitters = new Set<WeakRef<EventEmitter>>();
  const { on } = EventEmitter.prototype;
  EventEmitter.prototype.on = function (this: EventEmitter, ...args: Parameters<typeof on>) {
    if (!seen.has(this)) emitters.add(new WeakRef(this));
    seen.add(this);
    return on.apply(this, args);
  };
  let day = 0;
  setInterval(() => {
    globalThis.gc?.();
    let listeners = 0;
    for (const reference of emitters) {
      const emitter = reference.deref();
      if (emitter === undefined) emitters.delete(reference);
      else for (const name of emitter.eventNames()) listeners += emitter.listenerCount(name);
    }
    const { heapUsed, external } = process.memoryUsage();
    process.stderr.write(`day ${++day}: ${listeners} listeners, ${heapUsed + external} bytes\n`);
  }, DAY_MS).unref();
}

if (isMainThread) {
  accelerate();
  reportDaily();
}
