/** Derives from a seed the conditions under which progress.ts requires a cluster to make progress. */
import { Chance } from '../world/chance.ts';
import { drawOptions, type FaultFamily, type SimulationOptions } from './options.ts';

/** How slow the healthy nodes are. Zero stands for the speed that they had during the faults. */
export interface Slowness {
  /** The duration of a sync on the slowest disk. */
  readonly syncMs: number;
  readonly roundTripMs: number;
  /** The longest delay of a loop turn. */
  readonly turnMs: number;
}

export interface ProgressPlan {
  readonly slowness: Slowness | undefined;
  /** What follows once the healthy nodes serve: graceful stops of voters, or a flapping link. */
  readonly sequel: 'stops' | 'flapping' | undefined;
}

/** An operator's removals and shard settings can legitimately keep healthy nodes from voting or owning shards. */
const OPERATOR_FAULTS: readonly FaultFamily[] = ['churn', 'configure'];

export function drawProgressPlan(seed: number): ProgressPlan {
  const chance = new Chance(seed, 'progress/plan');
  const sequel = chance.pick(['stops', 'stops', 'flapping', undefined] as const);
  // A slow cluster changes its timing anyway, which would hide the effect of a flapping link.
  if (sequel === 'flapping' || (sequel === 'stops' && chance.isHit(0.5))) return { slowness: undefined, sequel };
  const main = chance.pick(['disk', 'disk', 'links', 'loop'] as const);
  const draw = (kind: typeof main, low: number, high: number): number =>
    kind === main || chance.isHit(0.15) ? chance.between(low, high) : 0;
  const slowness = {
    syncMs: draw('disk', 200, 2_000),
    roundTripMs: draw('links', 50, 300),
    turnMs: draw('loop', 20, 150),
  };
  return { slowness, sequel };
}

/** Returns the changes to a seed's usual options that its plan requires. */
export function progressOptions(seed: number): Partial<SimulationOptions> {
  const { slowness, sequel } = drawProgressPlan(seed);
  const { faults, voters } = drawOptions(seed);
  // A fixed timing is the operator's promise that the nodes are fast enough for it.
  const mustAdapt = slowness !== undefined || sequel === 'flapping';
  const kept = faults.filter((family) => !OPERATOR_FAULTS.includes(family) && !(mustAdapt && family === 'retime'));
  return {
    hasEtcd: false,
    isCreationDisturbed: false,
    faults: kept.length > 0 ? kept : ['kill'],
    ...(mustAdapt && { isTimingAdaptive: true }),
    ...(sequel === 'stops' && { voters: Math.max(5, voters), votersWanted: 3, votersMin: 3 }),
  };
}
