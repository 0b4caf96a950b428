/** Measurements of a gossip world, each of which is compared with theory. See theory.ts and bench/gossip.md. */
import { strict as assert } from 'node:assert';
import type { SwimConfig } from '../../../src/core/swim/config.ts';
import { decodePacket } from '../../../src/wire/memberlist/packet.ts';
import { GossipCheckers, isAgreed } from './checkers.ts';
import type { GossipNode } from './node.ts';
import { GossipWorld, type WorldOptions } from './world.ts';

const SECOND = 1_000;
const HOUR = 3_600_000;
const FORM_LIMIT_MS = 300_000;
const SETTLE_LIMIT_MS = 600_000;
const SPREAD_LIMIT_MS = 300_000;
const VERDICT_LIMIT_MS = 300_000;

/** A world in which all members see each other and no broadcasts are queued, with the checkers attached. */
export interface Formed {
  readonly world: GossipWorld;
  readonly checkers: GossipCheckers;
  /** The time from the last start until all members saw each other. */
  readonly formedMs: number;
}

export function form(count: number, options: WorldOptions): Formed {
  const world = new GossipWorld({ ...options, loss: 0 });
  const checkers = new GossipCheckers(world);
  world.grow(count);
  const formedMs = world.runUntil(() => isAllAlive(world), { limitMs: FORM_LIMIT_MS, everyMs: 50 });
  if (formedMs === undefined) throw new Error(`seed ${options.seed}: ${count} nodes did not form a cluster`);
  settle({ world, checkers });
  world.loss = options.loss ?? 0;
  return { world, checkers, formedMs };
}

/** Waits until every member sees all members as alive and no broadcasts are queued. */
export function settle({ world, checkers }: Pick<Formed, 'world' | 'checkers'>): number {
  const isQuiet = (): boolean => world.up.every(({ swim }) => swim.stats.broadcastsQueued === 0);
  const tookMs = world.runUntil(() => isQuiet() && isAllAlive(world), { limitMs: SETTLE_LIMIT_MS, everyMs: 500 });
  if (tookMs === undefined) throw new Error('gossip did not settle');
  checkers.atRest(world);
  assert.ok(isAgreed(world), 'every node sees exactly the expected members');
  return tookMs;
}

export function isAllAlive(world: GossipWorld): boolean {
  const { up } = world;
  return up.every(({ swim }) => swim.stats.membersAlive === up.length);
}

export interface Spread {
  /**
   * The sorted times that the change took to reach each other member, including members that missed the gossip and got
   * it by push/pull.
   */
  readonly times: readonly number[];
  readonly bytes: number;
}

/** Changes one member's metadata, and measures when each other member learns of it. */
export function measureSpread({ world }: Formed, index: number): Spread {
  const source = world.nodes[index % world.nodes.length] as GossipNode;
  const before = source.swim.self.meta[0] ?? 0;
  const since = world.now;
  const bytes = world.datagramBytes;
  const times: number[] = [];
  const end = world.watch(({ at, observer, event }) => {
    if (event.kind === 'memberUpdated' && event.member.name === source.name && observer !== source)
      times.push(at - since);
  });
  world.give(source, { kind: 'setMeta', meta: Uint8Array.of((before + 1) & 255) });
  const wanted = world.up.length - 1;
  const tookMs = world.runUntil(() => times.length >= wanted, { limitMs: SPREAD_LIMIT_MS, everyMs: 50 });
  end();
  if (tookMs === undefined) throw new Error(`only ${times.length} of ${wanted} received a change`);
  return { times, bytes: world.datagramBytes - bytes };
}

export interface Death {
  /** The time of the first unanswered ping. All times are measured from the end of the process. */
  readonly probedMs: number;
  readonly suspectedMs: number;
  /** The time at which the first member declared it dead. `allMs` is the time at which the last one did. */
  readonly firstMs: number;
  readonly allMs: number;
}

/**
 * Cuts the power to a member's machine at a random time, waits until all members have declared it dead, and restarts
 * it.
 */
export function measureDeath(formed: Formed, index: number): Death {
  const { world } = formed;
  const count = world.nodes.length;
  world.run(world.below(SECOND));
  const victim = world.nodes[1 + (index % (count - 1))] as GossipNode;
  const since = world.now;
  const seen = { probedMs: Number.NaN, suspectedMs: Number.NaN };
  const verdicts = new Map<string, number>();
  const ends = [
    world.sniff((_, to, bytes) => {
      if (!Number.isNaN(seen.probedMs) || to.host !== victim.address.host) return;
      if (decodePacket(bytes).messages.some(({ kind }) => kind === 'ping')) seen.probedMs = world.now - since;
    }),
    world.watch(({ at, observer, event }) => {
      if (!('member' in event) || event.member.name !== victim.name) return;
      if (event.kind === 'memberSuspected' && Number.isNaN(seen.suspectedMs)) seen.suspectedMs = at - since;
      if (event.kind === 'memberLeft') verdicts.set(observer.name, at - since);
    }),
  ];
  world.cutPower(victim);
  const isNoticed = (): boolean => verdicts.size >= count - 1;
  const tookMs = world.runUntil(isNoticed, { limitMs: VERDICT_LIMIT_MS, everyMs: 50 });
  for (const end of ends) end();
  if (tookMs === undefined) throw new Error(`${verdicts.size} of ${count - 1} detected the failure of ${victim.name}`);
  const sorted = [...verdicts.values()].sort((a, b) => a - b);
  const { loss } = world;
  world.loss = 0;
  const number = Number(victim.name.slice(1));
  const again = world.start(number);
  world.join(again, world.up.find((node) => node !== again) as GossipNode);
  settle(formed);
  world.loss = loss;
  return { ...seen, firstMs: sorted[0] as number, allMs: sorted.at(-1) as number };
}

export interface FalseAlarms {
  readonly nodeHours: number;
  /** The number of distinct suspicions, by member and incarnation. */
  readonly suspicions: number;
  /** The number of times that a live member was declared dead, by member and incarnation. */
  readonly deaths: number;
  readonly probes: number;
  readonly probesFailed: number;
  /** The UDP and TCP payload bytes that a node sends per second. */
  readonly bytesPerSecond: number;
  readonly datagramsPerSecond: number;
}

/**
 * Runs the cluster for a while, and counts false alarms about running members or, with a disturbance, about those that
 * satisfy `isHealthy`.
 */
export function measureAlarms({ world }: Formed, seconds: number, disturbance?: Disturbance): FalseAlarms {
  const suspicions = new Set<string>();
  const deaths = new Set<string>();
  const isFalseAlarm = (name: string): boolean =>
    disturbance?.isHealthy(name) ?? world.nodes.some((node) => node.name === name && node.isUp);
  const end = world.watch(({ event }) => {
    if (event.kind !== 'memberSuspected' && event.kind !== 'memberLeft') return;
    const { name, incarnation, state } = event.member;
    if (!isFalseAlarm(name)) return;
    if (event.kind === 'memberSuspected') suspicions.add(`${name} ${incarnation}`);
    else if (state === 'dead') deaths.add(`${name} ${incarnation}`);
  });
  const before = totals(world);
  const { datagrams } = world;
  const turnMs = disturbance?.turnMs ?? SECOND;
  for (let ms = 0; ms < seconds * SECOND; ms += turnMs) {
    disturbance?.disturb(ms);
    world.run(turnMs);
  }
  end();
  const after = totals(world);
  const nodeSeconds = seconds * world.up.length;
  return {
    nodeHours: (nodeSeconds * SECOND) / HOUR,
    suspicions: suspicions.size,
    deaths: deaths.size,
    probes: after.probes - before.probes,
    probesFailed: after.probesFailed - before.probesFailed,
    bytesPerSecond: (after.bytes - before.bytes) / nodeSeconds,
    datagramsPerSecond: (world.datagrams - datagrams) / nodeSeconds,
  };
}

export interface Disturbance {
  readonly turnMs: number;
  /** Called every `turnMs` with the time since the start. */
  disturb(ms: number): void;
  isHealthy(name: string): boolean;
}

function totals(world: GossipWorld): {
  readonly probes: number;
  readonly probesFailed: number;
  readonly bytes: number;
} {
  let probes = 0;
  let probesFailed = 0;
  let bytes = 0;
  for (const { swim } of world.up) {
    probes += swim.stats.probes;
    probesFailed += swim.stats.probesFailed;
    bytes += swim.stats.bytesSent;
  }
  return { probes, probesFailed, bytes };
}

/** The failure detectors to compare: SWIM with and without the Lifeguard extensions. */
export const DETECTORS: Readonly<Record<'swim' | 'lifeguard', Partial<SwimConfig>>> = {
  // Plain SWIM has no local health awareness, and its suspicion timeout does not depend on confirmations.
  swim: { awarenessMaxMultiplier: 1, suspicionMaxTimeoutMult: 1 },
  lifeguard: {},
};

export interface Slowness {
  readonly count: number;
  /**
   * The number of members that are slow at a time. They alternate between `slowMs` of slowness and `wellMs` of normal
   * operation.
   */
  readonly slow: number;
  readonly slowMs: number;
  readonly wellMs: number;
  readonly seconds: number;
  /** `paused` stalls the whole process, and `clogged` stalls only its network I/O. */
  readonly how: 'paused' | 'clogged';
}

/**
 * Slows down a group of members repeatedly and simultaneously, and counts false alarms about the healthy ones
 * (Lifeguard §V).
 */
export function measureSlowness(options: WorldOptions, slowness: Slowness): FalseAlarms {
  const formed = form(slowness.count, options);
  const { world } = formed;
  const slow = new Set(world.nodes.slice(0, slowness.slow));
  const period = slowness.slowMs + slowness.wellMs;
  let isSlow = false;
  const disturb = (ms: number): void => {
    const wanted = ms % period < slowness.slowMs;
    if (wanted === isSlow) return;
    isSlow = wanted;
    for (const node of slow) {
      if (slowness.how === 'paused') wanted ? world.pause(node) : world.resume(node);
      else wanted ? world.clog(node) : world.unclog(node);
    }
  };
  const names = new Set(Array.from(slow, ({ name }) => name));
  return measureAlarms(formed, slowness.seconds, { turnMs: 100, disturb, isHealthy: (name) => !names.has(name) });
}
