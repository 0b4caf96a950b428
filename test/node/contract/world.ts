/** The simulated time and network that the contract test's hosts share. */
import { SeededRandom } from '../../../src/base/random.ts';
import { ClusterClock } from '../../../src/testing/cluster-clock.ts';
import { Network } from '../../../src/testing/network.ts';

/** The hooks run on this clock too, and the date is fixed, so a seed always gives the same run. */
class SimulatedClock extends ClusterClock {
  override get wall(): number {
    return 1_800_000_000_000 + Math.floor(this.now);
  }

  override hold<T>(work: Promise<T>): Promise<T> {
    return work;
  }
}

export class World {
  readonly clock: ClusterClock = new SimulatedClock();
  readonly random: SeededRandom;
  readonly network: Network;
  readonly problems: string[] = [];
  readonly #latencyMs: number;
  #lastDeliveryAt = 0;

  constructor(seed: number, latencyMs: number) {
    this.random = new SeededRandom(seed);
    this.#latencyMs = latencyMs;
    this.network = new Network({
      after: (ms, run) => this.clock.after(ms, run),
      urgently: (_ms, run) => this.deliver(run),
    });
  }

  /** Delivers messages in the order in which they were sent. */
  deliver(run: () => void): () => void {
    this.#lastDeliveryAt = Math.max(this.#lastDeliveryAt + 0.001, this.clock.now + this.#latencyMs);
    return this.clock.urgently(this.#lastDeliveryAt - this.clock.now, run);
  }

  /** Waits until `findProblem` finds none. */
  async until(findProblem: () => string | undefined, timeoutMs: number = 90_000): Promise<void> {
    for (const deadline = this.clock.now + timeoutMs; findProblem() !== undefined; await this.clock.sleep(200))
      if (this.clock.now > deadline) throw new Error(findProblem());
  }
}
