/** Tests how parallel runs tell a seed's own failure from that of a damaged worker. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { runParallel, type SeedWorker } from './parallel.ts';
import { SeedProcess } from './seed-process.ts';
import { type RunReport, runSeed } from './swarm.ts';
import { Tally, unrepeatedText } from './tally.ts';

const SMALL = { voters: 1, nonVoters: 0, clients: 0, faultsForMs: 0 };
const PASSED: RunReport = runSeed(1, { overrides: SMALL });

/** Runs seeds 1 to 6 on workers that decide each outcome from the seeds that they have received, the latest last. */
async function runWith(failureOf: (seeds: readonly number[]) => string | undefined): Promise<{
  tally: Tally;
  notes: string[];
  workers: { seeds: number[]; isStopped: boolean }[];
}> {
  const tally = new Tally();
  const notes: string[] = [];
  const workers: { seeds: number[]; isStopped: boolean }[] = [];
  const startWorker = (): SeedWorker => {
    const state = { seeds: [] as number[], isStopped: false };
    workers.push(state);
    return {
      run: ({ seed }) => {
        state.seeds.push(seed);
        return Promise.resolve({ ...PASSED, seed, failure: failureOf(state.seeds) });
      },
      stop: () => {
        state.isStopped = true;
      },
    };
  };
  await runParallel(
    {
      from: 1,
      workers: 1,
      settings: { longer: 1, overrides: {} },
      isEnough: (begun) => begun >= 6,
      onReport: (report) => {
        tally.add(report);
        const note = unrepeatedText(report);
        if (note !== undefined) notes.push(note);
      },
    },
    startWorker,
  );
  return { tally, notes, workers };
}

describe('parallel seeds', () => {
  it('report a failure that a new process repeats, and count the seed once', async () => {
    const { tally, notes } = await runWith((seeds) => (seeds.at(-1) === 3 ? 'I-5: broken' : undefined));
    assert.deepEqual(tally.violations, ['seed 3: I-5: broken']);
    assert.deepEqual(notes, []);
    assert.deepEqual(
      tally.reports.map(({ seed }) => seed),
      [1, 2, 3, 4, 5, 6],
    );
  });

  it('replace a damaged worker, and mention its failure without counting it', async () => {
    const { tally, notes, workers } = await runWith((seeds) =>
      seeds[0] === 1 && seeds.length >= 3 ? 'TypeError' : undefined,
    );
    assert.deepEqual(tally.violations, []);
    assert.deepEqual(notes, ['seed 3 passed in a new process after it failed with: TypeError']);
    assert.deepEqual(workers, [
      { seeds: [1, 2, 3], isStopped: true },
      { seeds: [3, 4, 5, 6], isStopped: true },
    ]);
  });

  it('fail if state keeps leaking from one seed to the next', async () => {
    const { tally } = await runWith((seeds) => (seeds.length === 3 ? 'leaked' : undefined));
    assert.deepEqual(tally.violations, ['seed 5: I-32: 2 seeds failed and then passed: leaked']);
  });

  it('get the same history from a worker process, and name the seed if the process exits', async () => {
    const worker = new SeedProcess(false);
    try {
      assert.equal((await worker.run({ seed: 1, longer: 1, overrides: SMALL })).hash, PASSED.hash);
    } finally {
      worker.stop();
    }
    await assert.rejects(worker.run({ seed: 2, longer: 1, overrides: SMALL }), /^Error: a worker .* running seed 2$/);
  });
});
