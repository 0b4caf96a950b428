/**
 * Measures what happens to members whose hosts refuse packets and connections because the process has exited or is
 * restarting, or because of a firewall.
 */
import { percent, percentile, table } from './figures.ts';
import { form, settle } from './measures.ts';
import type { GossipNode } from './node.ts';
import type { StudyPlan } from './study.ts';
import type { GossipWorld } from './world.ts';

const VERDICT_LIMIT_MS = 300_000;
/** Any death declarations caused by a restart or a firewall occur within this time. */
const AFTER_MS = 10_000;
const SECOND = 1_000;
/** The number of members that a node contacts in order to join. */
const JOINED = 3;

export interface RefusalPlan {
  readonly nodes: number;
  readonly loss: number;
  readonly seeds: number;
  /** The number of process exits per seed. */
  readonly each: number;
  /**
   * The delay before each process restarts. With Infinity, it restarts only after all members have learned of its
   * death.
   */
  readonly forMs: number;
}

export interface Refused {
  readonly ended: number;
  /** The number of members that at least one node declared dead. */
  readonly reported: number;
  /**
   * For each death, the time from the exit until the first member knew. `allMs` has the times until the last one knew.
   */
  readonly firstMs: readonly number[];
  readonly allMs: readonly number[];
}

export function measureRefusals({ nodes, loss, seeds, each, forMs }: RefusalPlan): Refused {
  const firstMs: number[] = [];
  const allMs: number[] = [];
  let reported = 0;
  for (let seed = 1; seed <= seeds; seed++) {
    const formed = form(nodes, { seed: nodes * 1_000 + seed });
    const { world } = formed;
    for (let i = 0; i < each; i++) {
      world.loss = loss;
      world.run(SECOND + world.below(SECOND));
      const victim = world.nodes[1 + ((11 * i + seed) % (nodes - 1))] as GossipNode;
      const verdicts = watchVerdicts(world, (name) => name === victim.name);
      world.kill(victim);
      if (forMs === Number.POSITIVE_INFINITY)
        world.runUntil(() => verdicts.times.length >= nodes - 1, { limitMs: VERDICT_LIMIT_MS });
      else world.run(forMs);
      const again = world.start(Number(victim.name.slice(1)));
      // Join through several members, like a node with several `--join` addresses, because a single exchange can be
      // lost.
      for (const other of world.up.filter((node) => node !== again).slice(0, JOINED)) world.join(again, other);
      if (forMs !== Number.POSITIVE_INFINITY) world.run(AFTER_MS);
      verdicts.end();
      reported += verdicts.times.length > 0 ? 1 : 0;
      firstMs.push(verdicts.times[0] ?? Number.NaN);
      allMs.push(verdicts.times.at(-1) ?? Number.NaN);
      world.loss = 0;
      settle(formed);
    }
  }
  return { ended: seeds * each, reported, firstMs, allMs };
}

export interface RejectionPlan {
  readonly nodes: number;
  readonly seeds: number;
  readonly forMs: number;
  /** With `one`, one member's firewall rejects one other member. With `all`, every firewall rejects everything. */
  readonly whom: 'one' | 'all';
}

/** Returns the number of live members that are declared dead. */
export function measureRejection({ nodes, seeds, forMs, whom }: RejectionPlan): number {
  const falseDeaths = new Set<string>();
  for (let seed = 1; seed <= seeds; seed++) {
    const { world } = form(nodes, { seed: nodes * 1_000 + seed });
    const verdicts = watchVerdicts(world, () => true);
    const [refused, refusing] = world.nodes;
    world.reject((from, to) => whom === 'all' || (from === refused && to === refusing));
    world.run(forMs);
    world.reject(() => false);
    world.run(AFTER_MS);
    verdicts.end();
    for (const name of verdicts.names) falseDeaths.add(`${seed} ${name}`);
  }
  return falseDeaths.size;
}

function watchVerdicts(
  world: GossipWorld,
  isWatched: (name: string) => boolean,
): { readonly times: number[]; readonly names: string[]; end(): void } {
  const since = world.now;
  const times: number[] = [];
  const names: string[] = [];
  const end = world.watch(({ at, event }) => {
    if (event.kind !== 'memberLeft' || event.member.state !== 'dead' || !isWatched(event.member.name)) return;
    times.push(at - since);
    names.push(event.member.name);
  });
  return { times, names, end };
}

const RESTARTS_MS: readonly number[] = [500, 900, 1_500, 3_000];
const REJECTIONS_MS: readonly number[] = [500, 900, 1_500, 3_000];

/** Builds the table of refusal measurements for each cluster size and loss rate. */
export function refusalTable({ nodes, losses, seeds, deaths: each }: StudyPlan): string {
  const head = [
    'members',
    'loss',
    'first knows, all know: median, max (ms)',
    `restarts reported, of ${seeds * each}`,
    'wronged',
  ];
  const rows = nodes.flatMap((count) =>
    losses.map((loss) => {
      const plan = { nodes: count, loss, seeds, each };
      const { firstMs, allMs } = measureRefusals({ ...plan, forMs: Number.POSITIVE_INFINITY });
      const times = [percentile(firstMs, 0.5), percentile(allMs, 0.5), Math.max(...allMs)].map((ms) => ms.toFixed(0));
      const restarts = RESTARTS_MS.map((forMs) => `${forMs} ms: ${measureRefusals({ ...plan, forMs }).reported}`);
      const falseDeaths = REJECTIONS_MS.map(
        (forMs) => `${forMs} ms: ${measureRejection({ nodes: count, seeds, forMs, whom: 'all' })}`,
      );
      const one = measureRejection({ nodes: count, seeds, forMs: 60 * SECOND, whom: 'one' });
      return [count, percent(loss), times.join(', '), restarts.join(', '), `${falseDeaths.join(', ')}; by one: ${one}`];
    }),
  );
  return table(head, rows);
}
