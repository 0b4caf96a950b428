/**
 * Clients that watch keys on any node and pause occasionally. When their node stops or disappears, they resume on
 * another node from where they were. Each client must see exactly the history of its range in the log, with every event
 * once and in order (kv-record.ts provides the log).
 */
import { fromUtf8, utf8 } from '../../../src/base/bytes.ts';
import type { StoreWatch } from '../../../src/api/store-access.ts';
import type { ClusterId } from '../../../src/model/ids.ts';
import type { KeyRange, KvEvent } from '../../../src/model/kv/kv.ts';
import type { WatchOutcome } from '../../../src/model/kv/store-request.ts';
import { Chance } from '../world/chance.ts';
import { KvStoreModel } from '../history/kv-store.ts';
import { logOf } from './kv-record.ts';
import type { SimulatedProcess } from '../world/process.ts';
import type { Simulation } from '../world/simulation.ts';
import { Violation } from '../checkers/violation.ts';

const STEP_MS = 400;
const RANGES: readonly KeyRange[] = [
  { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) },
  { key: utf8('k'), rangeEnd: utf8('l') },
  { key: utf8('m1'), rangeEnd: new Uint8Array() },
];

/** A contiguous sequence of events that a client has seen. */
interface Stretch {
  readonly from: number;
  readonly events: KvEvent[];
  /** The revision up to which the client has all events. */
  through: number;
}

interface Client {
  readonly range: KeyRange;
  readonly stretches: Stretch[];
  at: SimulatedProcess | undefined;
  watch: StoreWatch | undefined;
  isPaused: boolean;
}

export class WatchClients {
  readonly #simulation: Simulation;
  readonly #chance: Chance;
  readonly #clients: readonly Client[];
  #clusterId: ClusterId | undefined;
  #isOver = false;

  constructor(simulation: Simulation) {
    this.#simulation = simulation;
    this.#chance = new Chance(simulation.options.seed, 'watches');
    this.#clients = RANGES.map((range) => ({
      range,
      stretches: [],
      at: undefined,
      watch: undefined,
      isPaused: false,
    }));
  }

  begin(): void {
    this.#clusterId = this.#simulation.running()[0]?.process?.cluster.clusterId;
    for (const client of this.#clients) this.#step(client);
  }

  /** Stops interrupting the watches, so that all clients catch up. */
  end(): void {
    this.#isOver = true;
    for (const client of this.#clients) {
      if (client.at?.isUp !== true) this.#open(client);
      client.watch?.resume();
    }
  }

  /** Describes a client that is still behind, or returns undefined once all have caught up. */
  lacking(): string | undefined {
    const revision = Math.max(0, ...this.#simulation.processes().map(({ cluster }) => cluster.revision));
    const late = this.#clients.find(({ watch }) => (watch?.progress ?? 0) < revision);
    if (late === undefined) return undefined;
    if (late.at?.isUp !== true || late.watch === undefined) this.#open(late);
    return `a watch has reached ${late.watch?.progress} of ${revision}`;
  }

  /** Compares the events with the log, and returns how many were compared. */
  judge(): number {
    const log = logOf(this.#simulation, this.#clusterId);
    if (log === undefined) return 0;
    const model = new KvStoreModel();
    for (const { index, term, batch } of log) model.apply(index, term, batch);
    let count = 0;
    for (const { range, stretches } of this.#clients) {
      for (const { from, through, events } of stretches) {
        const expected = model.eventsOf(range, from).filter(({ kv }) => kv.modRevision <= through);
        const seen = events.map(formatKvEvent);
        const wanted = expected.map(formatKvEvent);
        const at = wanted.findIndex((event, i) => event !== seen[i]);
        if (at >= 0 || seen.length !== wanted.length)
          throw new Violation(
            `WATCH: of revisions ${from} to ${through}, event ${at} is ${seen[at]}, and ${wanted[at]} in the log (${seen.length} of ${wanted.length})`,
          );
        count += seen.length;
      }
    }
    return count;
  }

  #step(client: Client): void {
    this.#later(this.#chance.exponential(STEP_MS), () => {
      if (this.#isOver) return;
      if (client.at?.isUp !== true || this.#chance.isHit(0.05)) this.#open(client);
      else if (client.isPaused || this.#chance.isHit(0.2)) {
        client.isPaused = !client.isPaused;
        if (client.isPaused) client.watch?.pause();
        else client.watch?.resume();
      }
      this.#step(client);
    });
  }

  /** Opens a watch on any node, resuming where the previous watch ended. */
  #open(client: Client): void {
    client.watch?.close();
    client.watch = undefined;
    const nodes = this.#simulation
      .processes()
      .filter(({ isUp, isPaused, cluster }) => isUp && !isPaused && cluster.clusterId === this.#clusterId);
    const at = this.#chance.pick(nodes);
    if (at === undefined) return;
    const last = client.stretches.at(-1) ?? { from: at.cluster.revision + 1, events: [], through: at.cluster.revision };
    if (client.stretches.length === 0) client.stretches.push(last);
    const request = { ...client.range, startRevision: last.through + 1, prevKv: false };
    const watch = at.watches.watch(request, (outcome) => {
      if (client.watch === watch) this.#hear(client, outcome);
    });
    Object.assign(client, { at, watch, isPaused: false });
  }

  #hear(client: Client, outcome: WatchOutcome): void {
    const last = client.stretches.at(-1) as Stretch;
    if (outcome.kind === 'events') {
      last.events.push(...outcome.events);
      last.through = outcome.revision;
      return;
    }
    client.watch = undefined;
    client.at = undefined;
    this.#simulation.trace.count(`watch ${outcome.kind}`);
    if (outcome.kind !== 'compacted') return;
    const from = outcome.compacted;
    client.stretches.push({ from, events: [], through: from - 1 });
  }

  #later(delayMs: number, act: () => void): void {
    this.#simulation.at(this.#simulation.now + delayMs, act);
  }
}

function formatKvEvent({ kind, kv }: KvEvent): string {
  return `${kind} ${fromUtf8(kv.key)} at ${kv.modRevision} version ${kv.version} value ${fromUtf8(kv.value)}`;
}
