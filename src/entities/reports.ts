/** Passes the counters to the node once a second, so that it can export them as metrics. */
import { type EntityCounts, noEntityCounts } from '../model/entity-counts.ts';
import type { Timer, Timers } from '../model/ports/timers.ts';
import type { FunkNode } from '../node/library/funk-node.ts';

const INTERVAL_MS = 1_000;
const NO_ROUTING = {
  requests: [],
  refusals: [],
  retries: 0,
  waiting: 0,
  connections: 0,
  waits: { sum: 0, count: 0, counts: [] },
} as const;

export class Reports {
  readonly counts: EntityCounts = noEntityCounts();
  readonly #node: FunkNode;
  readonly #service: string;
  readonly #timers: Timers;
  readonly #live: () => number;
  #timer: Timer | undefined;
  #reported = '';

  constructor(node: FunkNode, service: string, timers: Timers, live: () => number) {
    this.#node = node;
    this.#service = service;
    this.#timers = timers;
    this.#live = live;
  }

  read(): EntityCounts {
    return { ...this.counts, live: this.#live() };
  }

  start(): void {
    this.#send();
    this.#timer = this.#timers.after(INTERVAL_MS, () => this.start());
    this.#timer.keepAlive(false);
  }

  close(): void {
    this.#timer?.cancel();
    if (this.#timer !== undefined) this.#send();
  }

  #send(): void {
    const entities = this.read();
    const text = JSON.stringify(entities);
    if (text !== this.#reported) this.#node.handle.routed({ ...NO_ROUTING, service: this.#service, entities });
    this.#reported = text;
  }
}
