/** Measures one batch on all builds, in one or more rounds. */
import { type Batch, batchFilters, caseName, type Stage } from './cases.ts';
import type { MeasuredBatch } from './repeats.ts';
import type { Side } from './side.ts';
import type { Row } from './table.ts';
import { judge, type Measurement, type Verdict } from './verdict.ts';

export class ComparedBatch implements MeasuredBatch {
  readonly #stage: Stage;
  readonly #batch: Batch;
  readonly #baselines: readonly string[];
  /** The measurements by round, side and case. */
  readonly #rounds: Measurement[][][] = [];

  constructor(stage: Stage, batch: Batch, baselines: readonly string[]) {
    this.#stage = stage;
    this.#batch = batch;
    this.#baselines = baselines;
  }

  get rounds(): number {
    return this.#rounds.length;
  }

  get verdicts(): Verdict[] {
    return this.rows.map(({ verdict }) => verdict);
  }

  get rows(): Row[] {
    const measured = (side: number, at: number): Measurement[] =>
      this.#rounds.flatMap((round) => round[side]?.[at] ?? []);
    return this.#batch.cases.flatMap((one, at) =>
      this.#baselines.map((baseline, side) => ({
        name: caseName(this.#stage, this.#batch, one),
        filters: batchFilters(this.#stage, this.#batch),
        baseline,
        measurements: this.rounds,
        verdict: judge(measured(side, at), measured(this.#baselines.length, at), this.#stage.mostlyWaits),
      })),
    );
  }

  /** Adds a round. The last side is the candidate's. */
  async measure(sides: readonly Side[]): Promise<void> {
    const prepared = sides.map((side, at) => ({ side, at, servers: side.prepare(this.#batch) }));
    await Promise.allSettled(prepared.map(({ servers }) => servers));
    const round: Measurement[][] = [];
    const steps = prepared.map(({ side, at, servers }) => async () => {
      round[at] = await side.measure(this.#batch, servers);
    });
    // The order alternates, because one build's cluster can still be busy while the next one is measured.
    if (this.rounds % 2 === 1) steps.reverse();
    if (this.#stage.mostlyWaits) await Promise.all(steps.map((step) => step()));
    else for (const step of steps) await step();
    this.#rounds.push(round);
  }
}
