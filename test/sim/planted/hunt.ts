/** Runs a simulator with a planted bug on successive seeds until an invariant is violated. */
import type * as GossipSwarm from '../gossip/swarm.ts';
import { present } from '../../../src/base/assert.ts';
import type * as Schedules from '../../core/raft/schedules.ts';
import type * as RaftSimulation from '../../core/raft/simulation.ts';
import type { PlantedBug } from './planted-bugs.ts';
import { plant, planted } from './planting.ts';
import type * as DeploymentStories from '../stories/deployment-stories.ts';
import type * as EtcdStories from '../stories/etcd-stories.ts';
import type * as Stories from '../stories/lease-stories.ts';
import type * as QuietStories from '../stories/quiet-stories.ts';
import type * as Scenarios from '../stories/scenarios.ts';
import type * as StopStories from '../stories/stop-stories.ts';
import type * as NodeSwarm from '../runs/swarm.ts';
import type * as TimingStories from '../stories/timing-stories.ts';

export interface Catch {
  /** The number of seeds that were run. The last one caught the bug. */
  readonly seeds: number;
  readonly message: string;
}

/** Runs a seed and returns the violation, if any. */
export type Trial = (seed: number) => string | undefined;

/** Loads the simulator that should detect `bug`, with the bug planted. */
export async function loadTrial(bug: PlantedBug): Promise<Trial> {
  const folder = plant(bug);
  const isAboutLeases = bug.by === 'leases';
  if (bug.by === 'node') {
    const { runSeed } = await planted<typeof NodeSwarm>(folder, 'test/sim/runs/swarm.js');
    const { overrides } = bug;
    return (seed) => runSeed(seed, overrides === undefined ? {} : { overrides }).failure;
  }
  if (bug.by === 'story') {
    const { playScenario } = await planted<typeof Scenarios>(folder, 'test/sim/stories/scenarios.js');
    const { LEASE_STORIES } = await planted<typeof Stories>(folder, 'test/sim/stories/lease-stories.js');
    const { ETCD_STORIES } = await planted<typeof EtcdStories>(folder, 'test/sim/stories/etcd-stories.js');
    const { QUIET_STORIES } = await planted<typeof QuietStories>(folder, 'test/sim/stories/quiet-stories.js');
    const { STOP_STORIES } = await planted<typeof StopStories>(folder, 'test/sim/stories/stop-stories.js');
    const { TIMING_STORIES } = await planted<typeof TimingStories>(folder, 'test/sim/stories/timing-stories.js');
    const { DEPLOYMENT_STORIES } = await planted<typeof DeploymentStories>(
      folder,
      'test/sim/stories/deployment-stories.js',
    );
    const story = [
      ...DEPLOYMENT_STORIES,
      ...STOP_STORIES,
      ...TIMING_STORIES,
      ...LEASE_STORIES,
      ...ETCD_STORIES,
      ...QUIET_STORIES,
    ].find(({ name }) => name.startsWith(bug.play ?? '?'));
    return (seed) => messageOf(() => playScenario(present(story, `the story ${bug.play}`), seed));
  }
  if (bug.by === 'schedule') {
    const { playSchedule } = await planted<typeof Schedules>(folder, 'test/core/raft/schedules.js');
    return (seed) => messageOf(() => playSchedule(bug.play ?? '', seed));
  }
  if (bug.by === 'timing') {
    const { runSeed } = await planted<typeof RaftSimulation>(folder, 'test/core/raft/simulation.js');
    return (seed) => messageOf(() => runSeed(seed, { faultMs: 6_000, timing: 'targeted' }));
  }
  if (bug.by === 'raft' || isAboutLeases) {
    const { runSeed } = await planted<typeof RaftSimulation>(folder, 'test/core/raft/simulation.js');
    return (seed) => messageOf(() => runSeed(seed, { faultMs: 3_000, isAboutLeases }));
  }
  const { runSwarm } = await planted<typeof GossipSwarm>(folder, 'test/sim/gossip/swarm.js');
  return (seed) => messageOf(() => runSwarm(seed, { nodesLeast: 4, nodesMost: 12, lossMost: 0.1 }));
}

export function hunt(trial: Trial, from: number, seedsMax: number): Catch | undefined {
  for (let seeds = 1; seeds <= seedsMax; seeds++) {
    const message = trial(from + seeds - 1);
    if (message !== undefined) return { seeds, message };
  }
  return undefined;
}

function messageOf(run: () => unknown): string | undefined {
  try {
    run();
    return undefined;
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}
