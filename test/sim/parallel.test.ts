/** Tests how parallel runs distribute seeds and report failures. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { runParallel, type SeedWorker } from './runs/parallel.ts';
import { SeedProcess } from './runs/seed-process.ts';
import { type RunReport, runSeed } from './runs/swarm.ts';
import { Tally } from './runs/tally.ts';

const SMALL = { voters: 1, nonVoters: 0, clients: 0, faultsForMs: 0 };
const PASSED: RunReport = runSeed(1, { overrides: SMALL });
/** No cluster can form without a voter. */
const FAILING = { ...SMALL, voters: 0, nonVoters: 1, isCreationDisturbed: false };

describe('parallel seeds', () => {
  it('run each seed once, even if it fails, and stop the workers', async () => {
    const tally = new Tally();
    const seeds: number[] = [];
    let stopped = 0;
    const startWorker = (): SeedWorker => ({
      run: ({ seed }) => {
        seeds.push(seed);
        return Promise.resolve({ ...PASSED, seed, failure: seed === 3 ? 'I-5: broken' : undefined });
      },
      stop: () => {
        stopped += 1;
      },
    });
    await runParallel(
      {
        from: 1,
        workers: 2,
        settings: { longer: 1, overrides: {} },
        isEnough: (started) => started >= 6,
        onReport: (report) => tally.add(report),
      },
      startWorker,
    );
    assert.deepEqual(seeds, [1, 2, 3, 4, 5, 6]);
    assert.deepEqual(tally.violations, ['seed 3: I-5: broken']);
    assert.equal(stopped, 2);
  });

  it("list the worker's earlier seeds in a failure", async (t) => {
    const worker = new SeedProcess(false);
    t.after(() => worker.stop());
    assert.equal((await worker.run({ seed: 1, longer: 1, overrides: SMALL })).failure, undefined);
    const { failure } = await worker.run({ seed: 2, longer: 1, overrides: FAILING });
    assert.match(failure ?? '', /^creation: .*\nEarlier seeds in this worker \(Node\.js v.+\): 1$/);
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
