/**
 * Tests schedules, which record every option and fault of a run, and replays the regression schedules in
 * test/scenarios/cluster/.
 */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { present } from '../../src/base/assert.ts';
import { tempDir } from '../support/temp-dir.ts';
import { ROOT } from '../tools/source-tree.ts';
import { readSchedule, runCommandLine } from './main.ts';
import { OLD_BUGS } from './planted/old-bugs.ts';
import { PLANTED_BUGS, type PlantedBug } from './planted/planted-bugs.ts';
import { type Change, plant, planted, removePlanted } from './planted/planting.ts';
import { toOverrides, parseSchedule, type Schedule, toSchedule, formatSchedule } from './runs/schedule.ts';
import type * as Swarm from './runs/swarm.ts';
import { runSeed } from './runs/swarm.ts';

const FOLDER: string = join(ROOT, 'test/scenarios/cluster/');
const FILES: readonly string[] = readdirSync(FOLDER).filter((name) => name.endsWith('.json'));

const TRIES_MAX = 40;
const SEEDS_APART = 1_000;

const BUGS: readonly (Pick<PlantedBug, 'name' | 'foundBy'> & Change)[] = [...PLANTED_BUGS, ...OLD_BUGS];

function play({ options }: Schedule, overrides: ReturnType<typeof toOverrides>, run = runSeed): string | undefined {
  return run(overrides.seed ?? options.seed, { overrides }).failure;
}

describe('schedules', () => {
  for (const seed of [4, 8, 15, 20])
    it(`reproduce the run of seed ${seed} after being serialized and parsed`, () => {
      const drawn = runSeed(seed);
      const schedule = parseSchedule(formatSchedule(toSchedule(drawn, 'a test')));
      const played = runSeed(seed, { overrides: toOverrides(schedule) });
      assert.equal(played.hash, drawn.hash);
      assert.deepEqual(played.faultsDone, drawn.faultsDone);
    });

  it('are rejected with a description of the problem if they are invalid', () => {
    const text = formatSchedule(toSchedule(runSeed(4), 'a test'));
    const changes: readonly (readonly [string | RegExp, string, RegExp])[] = [
      ['{', '', /^not JSON: /],
      ['"about"', '"abuot"', /^abuot: unknown field/],
      ['"options"', '"catches": 3, "options"', /^catches: must be a string/],
      [/"seed": 4,/, '', /^options\.seed: is missing/],
      ['"voters"', '"votes"', /^options\.votes: no such option/],
      [/"voters": \d/, '"voters": "3"', /^options\.voters: must be a number, but is "3"/],
      [/"voters": \d/, '"voters": 0', /^options\.voters: must be 1 or more/],
      ['"loss"', '"lost"', /^options\.network\.lost: no such option/],
      [/"duplication": [^,]*,/, '', /^options\.network\.duplication: must be a number, but is missing/],
      ['"family":"', '"family":"x', /^faults\[0\]\.family: there is no fault "x/],
      [/"machine":\d/, '"machine":-1', /^faults\[0\]\.machine: must be a whole number, but is -1/],
      [/"at":[\d.]+/, '"at":1e9', /^faults\[1\]\.at: [\d.]+ is earlier than the previous fault/],
      [
        /"at":[\d.]+/,
        '"at":null',
        /^faults\[0\]\.at: must be the number of milliseconds since fault injection started/,
      ],
    ];
    for (const [found, put, message] of changes)
      assert.throws(() => parseSchedule(text.replace(found, put)), { name: 'Error', message }, String(message));
  });

  it('can be saved and replayed from the command line, which names any file that it cannot read', async () => {
    const folder = tempDir('schedule');
    const path = join(folder, 'seed-8.json');
    const lines: string[] = [];
    const print = (text: string): number => lines.push(text);
    assert.equal(await runCommandLine(['--seed', '8', '--hashes', '--to', path], print), 0);
    assert.equal(await runCommandLine(['--schedule', path, '--hashes'], print), 0);
    assert.equal(lines[0], lines[2]);
    writeFileSync(path, '[]');
    assert.equal(await runCommandLine(['--schedule', path], print), 2);
    assert.equal(lines.at(-1), `${path}: the schedule: must be an object`);
    rmSync(folder, { recursive: true });
  });
});

describe('regression schedules', () => {
  after(removePlanted);

  for (const name of FILES) {
    const schedule = readSchedule(`${FOLDER}${name}`);
    it(`${name} satisfies all invariants`, () => {
      assert.equal(play(schedule, toOverrides(schedule)), undefined);
    });
    // One extra packet changes all random draws in the network, so the same faults may need several attempts to trigger
    // the bug again.
    if (schedule.catches !== undefined)
      it(`${name} catches "${schedule.catches}"`, async (t) => {
        const bug = present(
          BUGS.find(({ name: bugName }) => bugName === schedule.catches),
          'the bug that it catches',
        );
        const { runSeed: broken } = await planted<typeof Swarm>(plant(bug), 'test/sim/runs/swarm.js');
        const { options } = schedule;
        for (let tries = 1; tries <= TRIES_MAX; tries++) {
          const seed = options.seed + (tries - 1) * SEEDS_APART;
          const failure = play(schedule, { ...toOverrides(schedule), seed }, broken);
          if (failure === undefined || !bug.foundBy.test(failure)) continue;
          t.diagnostic(`after ${tries} tries`);
          return;
        }
        assert.fail(`not in ${TRIES_MAX} tries`);
      });
  }
});
