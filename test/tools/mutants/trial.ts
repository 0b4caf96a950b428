/**
 * A separate process that runs in a copy of the built code containing all mutants of a core. It tries each mutant in
 * turn until a test or seed fails. trials.ts reads its output, kills it if it hangs, and starts a new process at the
 * next mutant.
 *
 * A baseline run without mutants comes first. It must pass, and it records which mutants each test reaches and how long
 * the test takes.
 */
import { existsSync, readFileSync, writeFileSync, writeSync } from 'node:fs';
import * as fastCheck from 'fast-check';
import type * as RaftSimulation from '../../core/raft/simulation.ts';
import type * as Schedules from '../../core/raft/schedules.ts';
import type * as Model from '../../core/sharding/model/cluster.ts';
import type * as GossipSwarm from '../../sim/gossip/swarm.ts';
import type * as NodeSwarm from '../../sim/runs/swarm.ts';
import { type Collected, takeCollected } from './collected-tests.ts';
import type { MutantSuite } from './nets.ts';
import { SWITCH } from './switches.ts';

interface Order {
  readonly net: MutantSuite;
  readonly coreSeeds: number;
  readonly nodeSeeds: number;
  readonly mutants: readonly number[];
  /** The results recorded by the baseline run. */
  readonly notes: string;
}
interface Known {
  readonly tookMs: number;
  readonly passed: readonly number[];
}
interface Test extends Collected {
  readonly layer: string;
  tookMs: number;
  passed: ReadonlySet<number>;
}
type RunSeed = (seed: number) => unknown;

const FAULT_MS = 3_000;
/** In each group of this many Raft core seeds, one tests leases and one plays a schedule. */
const OTHERS_EVERY = 5;

const order = JSON.parse(readFileSync(process.argv[2] ?? '', 'utf8')) as Order;
const { net } = order;
let active = 0;
const isActive = (number: number): boolean => number === active;
const setSwitch = (ask: (number: number) => boolean): void => {
  (globalThis as Record<string, unknown>)[SWITCH] = ask;
};

setSwitch(isActive);
// Property tests use the same inputs in every trial, and their failures do not need to be shrunk.
fastCheck.configureGlobal({ seed: 1, endOnFailure: true });
const tests = [...(await testsOf('steps', net.steps)), ...(await testsOf('neighbours', net.neighbours))];
const coreSeed = order.coreSeeds > 0 ? await coreOf(net) : undefined;
const nodeSeed = order.nodeSeeds > 0 ? await wholeNodes() : undefined;
if (existsSync(order.notes)) recall();
else await rehearse();
tests.sort((a, b) => (a.layer === b.layer ? a.tookMs - b.tookMs : a.layer === 'steps' ? -1 : 1));
for (const number of order.mutants) await tryMutant(number);
process.exit(0);

async function tryMutant(number: number): Promise<void> {
  say(`mutant\t${number}`);
  for (const test of tests) {
    if (!test.passed.has(number)) continue;
    const failure = await attempt(number, test.layer, test.name, test.run);
    if (failure === undefined) continue;
    // A test that also fails without the mutant was corrupted by an earlier mutant.
    const isSpoilt = (await attempt(0, test.layer, test.name, test.run)) !== undefined;
    return say(isSpoilt ? 'spoilt' : `killed\t${test.layer}\t${test.name}\t${failure}`);
  }
  const layers = [
    { layer: 'core', seeds: order.coreSeeds, run: coreSeed },
    { layer: 'nodes', seeds: order.nodeSeeds, run: nodeSeed },
  ];
  for (const { layer, seeds, run } of layers) {
    for (let seed = 1; run !== undefined && seed <= seeds; seed++) {
      const failure = await attempt(number, layer, `seed ${seed}`, () => run(seed));
      if (failure !== undefined) return say(`killed\t${layer}\tseed ${seed}\t${failure}`);
    }
  }
  const isPassed = tests.some(({ passed }) => passed.has(number));
  say(`survived\t${isPassed ? 'all' : 'no step test reaches it'}`);
}

async function rehearse(): Promise<void> {
  for (const test of tests) {
    const passed = new Set<number>();
    setSwitch((number) => {
      passed.add(number);
      return false;
    });
    const startedAt = performance.now();
    await rehearsed(test.layer, test.name, test.run);
    test.tookMs = performance.now() - startedAt;
    test.passed = passed;
  }
  setSwitch(isActive);
  if (coreSeed !== undefined) await rehearsed('core', 'seed 1', () => coreSeed(1));
  if (nodeSeed !== undefined) await rehearsed('nodes', 'seed 1', () => nodeSeed(1));
  writeFileSync(
    order.notes,
    JSON.stringify(tests.map(({ tookMs, passed }): Known => ({ tookMs, passed: [...passed] }))),
  );
  say('rehearsed');
}

async function rehearsed(layer: string, name: string, run: () => unknown): Promise<void> {
  const failure = await attempt(0, layer, name, run);
  if (failure !== undefined) throw new Error(`${name} fails even without a mutant: ${failure}`);
}

function recall(): void {
  for (const [place, known] of (JSON.parse(readFileSync(order.notes, 'utf8')) as Known[]).entries()) {
    const test = tests[place] as Test;
    test.tookMs = known.tookMs;
    test.passed = new Set(known.passed);
  }
}

/** Runs a test with the given mutant, and returns the first line of its failure, if any. */
async function attempt(number: number, layer: string, name: string, run: () => unknown): Promise<string | undefined> {
  say(`begun\t${layer}\t${name}`);
  active = number;
  try {
    await run();
    return undefined;
  } catch (error) {
    return String(error).split('\n', 1)[0]?.replaceAll('\t', ' ') ?? '';
  } finally {
    active = 0;
  }
}

async function testsOf(layer: string, names: readonly string[]): Promise<Test[]> {
  const found: Test[] = [];
  for (const name of names) {
    await loaded(`${name}.test`);
    const here = takeCollected().map((test) => ({ ...test, name: `${name}: ${test.name}` }));
    found.push(...here.map((test): Test => ({ ...test, layer, tookMs: 0, passed: new Set() })));
  }
  return found;
}

async function coreOf({ core }: MutantSuite): Promise<RunSeed> {
  if (core === 'gossip') {
    const { runSwarm } = await loaded<typeof GossipSwarm>('sim/gossip/swarm');
    return (seed) => runSwarm(seed, { nodesLeast: 4, nodesMost: 12, lossMost: 0.1 });
  }
  if (core === 'sharding') {
    const { runSeed } = await loaded<typeof Model>('core/sharding/model/cluster');
    return (seed) => runSeed({ seed });
  }
  const { runSeed } = await loaded<typeof RaftSimulation>('core/raft/simulation');
  const { playSchedule, SCHEDULES } = await loaded<typeof Schedules>('core/raft/schedules');
  const names = Object.keys(SCHEDULES);
  return (seed) => {
    if (seed % OTHERS_EVERY === 1) return runSeed(seed, { faultMs: FAULT_MS, isAboutLeases: true });
    if (seed % OTHERS_EVERY === 2)
      return playSchedule(names[Math.floor(seed / OTHERS_EVERY) % names.length] as string, seed);
    return runSeed(seed, { faultMs: FAULT_MS });
  };
}

async function wholeNodes(): Promise<RunSeed> {
  const { runSeed } = await loaded<typeof NodeSwarm>('sim/runs/swarm');
  return (seed) => {
    const { failure } = runSeed(seed);
    if (failure !== undefined) throw new Error(failure);
  };
}

async function loaded<T>(name: string): Promise<T> {
  return (await import(new URL(`../../${name}.js`, import.meta.url).href)) as T;
}

function say(line: string): void {
  writeSync(1, `${line}\n`);
}
