/**
 * `npm run mutants` measures how many small changes to a part are detected by its tests and simulators. See
 * docs/internals/testing.md 6.
 */
import { readFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { fileURLToPath } from 'node:url';
import { SeededRandom, shuffle } from '../../../src/base/random.ts';
import { parseSeed } from '../../budget.ts';
import { removePlanted } from '../../sim/planted/planting.ts';
import { prepareEnvironment } from '../test-run.ts';
import { readEquivalent } from './equivalent.ts';
import { listBuiltFiles, type Mutant, generateMutants } from './mutant-list.ts';
import { NETS, QUICK_PARTS } from './nets.ts';
import { QuickTrials } from './quick-trials.ts';
import { type Seeds, Trials, type Verdict } from './trials.ts';

const USAGE = `npm run mutants -- --in PART [--sample 30] [--seed 1] [--core 100] [--nodes 3] [--workers 1]
  --in PART            ${Object.keys({ ...NETS, ...QUICK_PARTS }).join(', ')}
  --sample N --seed S  test N mutants, chosen at random
  --every k --from i   test every k-th mutant, starting with the i-th
  --only TEXT          test the mutants whose name contains this text, and print full details
  --ids FILE           test the mutants listed in this file, in the output format of a run
  --core N --nodes M   number of core and whole-node simulator seeds for mutants that no step test detects
  --list               list the mutants and exit
  --all                include the mutants that were reviewed as equivalent (equivalent.txt)`;

const OPTIONS = {
  in: { type: 'string' },
  sample: { type: 'string' },
  seed: { type: 'string', default: '1' },
  every: { type: 'string', default: '1' },
  from: { type: 'string', default: '1' },
  only: { type: 'string' },
  ids: { type: 'string' },
  core: { type: 'string', default: '100' },
  nodes: { type: 'string', default: '3' },
  workers: { type: 'string', default: '1' },
  list: { type: 'boolean', default: false },
  all: { type: 'boolean', default: false },
} as const;

const TOLD_EVERY = 50;

const { values } = parseArgs({ options: OPTIONS });
const room = values.in ?? '';
const net = NETS[room];
const directory = (net === undefined ? QUICK_PARTS[room] : `core/${room}`) ?? '';
if (directory === '' || !/^[1-9]\d*$/.test(values.sample ?? '1')) {
  console.error(USAGE);
  process.exit(2);
}
const built = fileURLToPath(new URL('../../..', import.meta.url));
const equivalent = readEquivalent();
const named =
  values.ids === undefined ? undefined : new Set(readFileSync(values.ids, 'utf8').match(/\S+:\d+:\d+:\w+/g));
const list = generateMutants(built, listBuiltFiles(built, directory));
const selected = list.mutants
  .filter(({ number }) => number >= Number(values.from) && (number - Number(values.from)) % Number(values.every) === 0)
  .filter(
    ({ id }) => (values.only === undefined || id.includes(values.only)) && (named === undefined || named.has(id)),
  );
const sample = values.sample === undefined ? selected : drawSample(selected, Number(values.sample));
const tried = sample.filter(({ key }) => values.all || !equivalent.has(key));
const byNumber = new Map(tried.map((mutant) => [mutant.number, mutant]));

if (values.list)
  for (const { id, key } of sample) console.log(`${id}  ${equivalent.has(key) ? '(equivalent) ' : ''}${key}`);
else await tryAll({ core: Number(values.core), nodes: Number(values.nodes) });

function drawSample(mutants: readonly Mutant[], count: number): Mutant[] {
  const shuffled = shuffle(new SeededRandom(parseSeed(values.seed)), [...mutants]);
  return shuffled.slice(0, count).sort((a, b) => a.number - b.number);
}

async function tryAll(seeds: Seeds): Promise<void> {
  const tally = new Map<string, number>();
  const startedAt = performance.now();
  const workers = Number(values.workers);
  const all = Array.from({ length: workers }, () =>
    net === undefined ? new QuickTrials(directory, list) : new Trials(net, list, seeds),
  );
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.on(signal, () => {
      for (const trials of all) trials.stop();
      removePlanted();
      process.exit(1);
    });
  }
  // A mutant may send packets anywhere, so tests with sockets get their own network namespace where that is possible.
  if (net === undefined) prepareEnvironment();
  let done = 0;
  const onVerdict = (number: number, verdict: Verdict): void => {
    const outcome = verdict.isKilled ? verdict.layer : 'survived';
    tally.set(outcome, (tally.get(outcome) ?? 0) + 1);
    printVerdict(byNumber.get(number) as Mutant, verdict);
    done += 1;
    if (done % TOLD_EVERY === 0) console.error(`${done} of ${tried.length}, ${tally.get('survived') ?? 0} survived`);
  };
  try {
    await Promise.all(
      all.map((trials, worker) =>
        trials.run(
          tried.filter((_, place) => place % workers === worker).map(({ number }) => number),
          onVerdict,
        ),
      ),
    );
  } finally {
    removePlanted();
  }
  const survived = tally.get('survived') ?? 0;
  const layers = net === undefined ? ['quick'] : ['steps', 'neighbours', 'core', 'nodes'];
  const by = layers.map((layer) => `${layer} ${tally.get(layer) ?? 0}`).join(', ');
  const score = ((100 * (done - survived)) / Math.max(1, done)).toFixed(1);
  console.log(
    `${room}: ${done} mutants (${sample.length - tried.length} more are equivalent), killed ${done - survived} (${by}), ` +
      `survived ${survived}, score ${score} %, ${((performance.now() - startedAt) / 60_000).toFixed(1)} min`,
  );
}

function printVerdict({ id, key }: Mutant, { isKilled, layer, by, why }: Verdict): void {
  if (!isKilled) console.log(`survived ${id}  (${why})\n  ${key}`);
  else if (values.only !== undefined || values.sample !== undefined)
    console.log(`killed ${id}\n  ${key}\n  ${layer}: ${by}: ${why}`);
}
