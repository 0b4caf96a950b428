/** Passes the counters to the node once a second, so that it can export them as metrics. */
import type { Timer } from '../model/ports/timers.ts';
import type { EntityRuntime } from './entities.ts';

const INTERVAL_MS = 1_000;
const NO_ROUTING = {
  requests: [],
  refusals: [],
  retries: 0,
  waiting: 0,
  connections: 0,
  waits: { sum: 0, count: 0, counts: [] },
} as const;

/** Returns a function that stops the reports after a final one. */
export function startReports(runtime: EntityRuntime): () => void {
  let reported = '';
  let timer: Timer;
  const send = (): void => {
    const entities = runtime.stats();
    const text = JSON.stringify(entities);
    if (text !== reported) runtime.node.handle.routed({ ...NO_ROUTING, service: runtime.settings.name, entities });
    reported = text;
  };
  const repeat = (): void => {
    send();
    timer = runtime.timers.after(INTERVAL_MS, repeat);
    timer.keepAlive(false);
  };
  repeat();
  return () => {
    timer.cancel();
    send();
  };
}
