/**
 * Checks G-8: a process's Lamport clocks never decrease, and a user event is delivered to the application at most once,
 * however often it is received.
 */
import { fromUtf8 } from '../../../src/base/bytes.ts';
import type { NodeEvent } from '../../../src/model/node/node-event.ts';
import type { SerfStats } from '../../../src/model/node/node-stats.ts';
import type { Checker } from './checkers.ts';
import type { SimulatedProcess } from '../world/process.ts';
import type { Simulation } from '../world/simulation.ts';
import { Violation } from './violation.ts';

/** The clocks are sampled at this interval, because each read allocates a new statistics object. */
const TURNS_BETWEEN_CHECKS = 32;
const CLOCKS = ['memberClock', 'eventClock', 'queryClock'] as const;

export class LamportTimes implements Checker {
  readonly #clocks: WeakMap<SimulatedProcess, Readonly<Pick<SerfStats, (typeof CLOCKS)[number]>>> = new WeakMap();
  readonly #delivered: WeakMap<SimulatedProcess, Set<string>> = new WeakMap();
  #turns = 0;
  /** The number of events delivered to an application. */
  deliveries = 0;

  afterTurn(_simulation: Simulation, process: SimulatedProcess): void {
    this.#turns += 1;
    if (this.#turns % TURNS_BETWEEN_CHECKS !== 0) return;
    const { memberClock, eventClock, queryClock } = process.cluster.stats().serf;
    const now = { memberClock, eventClock, queryClock };
    const before = this.#clocks.get(process);
    for (const clock of CLOCKS)
      if (before !== undefined && now[clock] < before[clock])
        throw new Violation(`G-8: the ${clock} of ${process.name} decreased from ${before[clock]} to ${now[clock]}`);
    this.#clocks.set(process, now);
  }

  onEvent(_simulation: Simulation, process: SimulatedProcess, event: NodeEvent): void {
    if (event.kind !== 'userEvent') return;
    const delivered = this.#delivered.get(process) ?? new Set<string>();
    this.#delivered.set(process, delivered);
    const key = `${event.name} at ${event.lamportTime}: ${fromUtf8(event.payload)}`;
    if (delivered.has(key)) throw new Violation(`G-8: ${process.name} received ${key} twice`);
    delivered.add(key);
    this.deliveries += 1;
  }
}
