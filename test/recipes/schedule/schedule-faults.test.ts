/**
 * Tests a schedule under seeded faults, including outages, stops, failing jobs and, for every second seed, clock
 * changes.
 */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import * as fc from 'fast-check';
import type { Run, Schedule } from '../../../src/recipes.ts';
import { budget } from '../../budget.ts';
import { type FakeProcess, FakeWorld } from '../fake-world.ts';

const SECOND = 1_000;
const PERIOD_MS = 20 * SECOND;
const MAX_ATTEMPTS = 3;

const fault = fc.record({
  kind: fc.constantFrom('cut', 'mend', 'restart', 'throw', 'recover', 'slow', 'loseAnswer', 'setClock'),
  process: fc.nat(2),
  aheadMs: fc.constantFrom(0, 3 * SECOND, -17 * SECOND, 47 * SECOND, 86_400_000, -86_400_000, -1e12),
  thenMs: fc.integer({ min: 0, max: 25 }).map((seconds) => seconds * SECOND),
});
type Fault = typeof fault extends fc.Arbitrary<infer Value> ? Value : never;

class Trial {
  readonly runs: { readonly at: number; readonly started: number; readonly missed: number[]; ended?: string }[] = [];
  readonly overlaps: number[] = [];
  readonly #world: FakeWorld;
  readonly #processes: FakeProcess[];
  readonly #schedules: Schedule[];
  readonly #active: Set<Run> = new Set();
  #isFailing = false;
  #takesMs = 0;

  constructor(world: FakeWorld) {
    this.#world = world;
    this.#processes = [world.start(), world.start(), world.start()];
    this.#schedules = this.#processes.map((process) => this.#schedule(process));
  }

  async inject({ kind, process: at, aheadMs, thenMs }: Fault): Promise<void> {
    const process = this.#processes[at] as FakeProcess;
    if (kind === 'cut') process.connection.isCut = true;
    else if (kind === 'mend') process.connection.mend();
    else if (kind === 'loseAnswer') process.connection.answersLost = 1;
    else if (kind === 'setClock') process.clock.aheadMs = aheadMs;
    else if (kind === 'slow') this.#takesMs = thenMs;
    else if (kind === 'restart') {
      void this.#schedules[at]?.stop();
      this.#schedules[at] = this.#schedule(process);
    } else this.#isFailing = kind === 'throw';
    await this.#world.pass(thenMs, SECOND);
  }

  /** Removes all faults. Only the first process's clock is guaranteed to be correct afterward. */
  heal(): void {
    for (const { connection } of this.#processes) connection.mend();
    (this.#processes[0] as FakeProcess).clock.aheadMs = 0;
    [this.#isFailing, this.#takesMs] = [false, 0];
  }

  #schedule({ shared }: FakeProcess): Schedule {
    const options = { catchUp: true, maxAttempts: MAX_ATTEMPTS, onError: () => undefined };
    return shared.schedule('s', '*/20 * * * * *', (run) => this.#job(run), options);
  }

  async #job(run: Run): Promise<void> {
    const entry: Trial['runs'][number] = { at: run.at.getTime(), started: Date.now(), missed: run.missed.map(Number) };
    this.runs.push(entry);
    if (run.held() && [...this.#active].some((other) => other.held())) this.overlaps.push(entry.at);
    this.#active.add(run);
    if (this.#takesMs > 0) await new Promise((resolve) => setTimeout(resolve, this.#takesMs));
    this.#active.delete(run);
    entry.ended = run.signal.aborted ? 'aborted' : this.#isFailing ? 'failed' : 'finished';
    if (this.#isFailing) throw new Error('no');
  }
}

it('a schedule never overlaps runs or repeats them endlessly, accounts for every scheduled time, and keeps its period once the faults end', async () => {
  const holds = fc.property(
    fc.array(fault, { minLength: 8, maxLength: 16 }),
    fc.boolean(),
    async (faults, setsClocks) => {
      await using world = new FakeWorld();
      const trial = new Trial(world);
      await world.pass(PERIOD_MS, SECOND);
      for (const one of faults) if (setsClocks || one.kind !== 'setClock') await trial.inject(one);
      trial.heal();
      await world.pass(3 * PERIOD_MS, SECOND);
      const healed = Date.now();
      await world.pass(3 * PERIOD_MS, SECOND);
      const { runs } = trial;
      assert.deepEqual(trial.overlaps, []);
      const late = runs.filter(({ started }) => started > healed).length;
      assert.ok(late >= 3 && late <= (setsClocks ? 9 : 3), `${late} runs in three periods`);
      if (setsClocks) return;
      for (let at = runs[0]?.at ?? 0; at <= healed; at += PERIOD_MS) {
        const attempts = runs.filter((run) => run.at === at);
        assert.ok(attempts.filter(({ ended }) => ended === 'failed').length <= MAX_ATTEMPTS);
        const finished = runs.filter(({ ended }) => ended === 'finished');
        assert.ok(
          finished.some((run) => run.at === at || run.missed.includes(at)),
          `${at} was lost silently`,
        );
      }
    },
  );
  await fc.assert(holds, { numRuns: budget({ quick: 6, full: 40, long: 3_000 }), seed: 1, endOnFailure: true });
});
