/**
 * The predictions of the papers and the original implementations, as pure functions. Times are in milliseconds, `n` is
 * the total number of members, and `loss` is the fraction of datagrams lost.
 *
 * The sources are SWIM (Das, Gupta, Motivala, DSN 2002), Lifeguard (Dadgar, Phillips, Currey, 2017), and the simulator
 * on Serf's convergence page.
 */
import { retransmitLimit } from '../../../src/core/swim/broadcast-queue.ts';
import { SWIM_TIMING, type SwimTiming } from '../../../src/core/swim/config.ts';
import { suspicionMinMs, suspicionSpan, suspicionTimeoutMs } from '../../../src/core/swim/suspicion.ts';

export const LAN: SwimTiming = SWIM_TIMING.lan;

/**
 * Returns the expected number of whole periods until a member is first probed. The probability that no node probes it
 * in a period is (1 - 1/(n-1))^(n-1) (SWIM §3.1).
 */
export function expectedDetectionPeriods(n: number): number {
  return 1 / (1 - (1 - 1 / (n - 1)) ** (n - 1));
}

/** The limit of the expected detection periods for large clusters: e/(e-1), or about 1.58. */
export const DETECTION_PERIODS_LIMIT: number = Math.E / (Math.E - 1);

/**
 * Returns the rate at which an informed member contacts others, per millisecond. memberlist sends updates to
 * `gossipNodes` members per gossip interval. As in SWIM, it also piggybacks them on the ping and the ack that each
 * member sends once per probe interval on average.
 */
export function contactRate(timing: SwimTiming, loss: number): number {
  return (timing.gossipNodes / timing.gossipIntervalMs + 2 / timing.probeIntervalMs) * (1 - loss);
}

/**
 * Returns the expected time until `informed` of n members are informed, in a pure birth process with the given rate:
 * the sum of 1/(rate * i * (n-i)/(n-1)). For all members, this is about 2 ln(n)/rate, which is the O(log n) of SWIM
 * §4.1.
 */
export function expectedSpreadMs(rate: number, n: number, informed: number): number {
  let sum = 0;
  for (let i = 1; i < informed; i++) sum += (n - 1) / (i * (n - i));
  return sum / rate;
}

/** Returns the time at which the logistic curve of Serf's convergence simulator reaches `share`. */
export function serfSimulatorMs(timing: SwimTiming, n: number, loss: number, share: number): number {
  const rounds = Math.log((n + 1) / (1 / share - 1)) / (timing.gossipNodes * (1 - loss) * 0.5);
  return rounds * timing.gossipIntervalMs;
}

/**
 * Returns the fraction of members that miss an update even though each informed member sends it `retransmitLimit`
 * times. This follows from the final size of an epidemic, 1 - z = exp(-R z). SWIM §4.1 gives n^-(2 lambda - 2) for its
 * own way of counting.
 */
export function missedShare(timing: SwimTiming, n: number, loss: number): number {
  const contacts = retransmitLimit(timing.retransmitMult, n) * (1 - loss);
  let missed = Math.exp(-contacts);
  for (let i = 0; i < 50; i++) missed = Math.exp(-contacts * (1 - missed));
  return missed;
}

/**
 * Returns the probability that a probe of a live member fails, ignoring the TCP ping. It fails if the ping or its ack
 * is lost, and one of the four packets is lost on each of the `helpers` indirect paths (SWIM §3.1).
 */
export function probeFailureChance(loss: number, helpers: number): number {
  return (1 - (1 - loss) ** 2) * (1 - (1 - loss) ** 4) ** helpers;
}

/** Returns Lifeguard's suspicion timeouts with full confirmation and with none. */
export function suspicionBounds(timing: SwimTiming, n: number): { readonly minMs: number; readonly maxMs: number } {
  const span = suspicionSpan(timing, n);
  return { minMs: suspicionMinMs(timing, n), maxMs: suspicionTimeoutMs(span, 0) };
}

/**
 * Returns the expected time from a death until it is first declared. The next probe occurs after one interval on
 * average, because n-1 members each probe the member once per n-1 intervals. The probe fails one interval later, and
 * the suspicion, if confirmed in time, then lasts its minimum.
 */
export function expectedVerdictMs(timing: SwimTiming, n: number): number {
  return 2 * timing.probeIntervalMs + suspicionMinMs(timing, n);
}

/**
 * Returns the number of datagrams that an idle member sends per second. This is one ping and one ack per probe on
 * average, plus indirect probes if there is loss.
 */
export function idleDatagramsPerSecond(timing: SwimTiming, loss: number): number {
  const perProbe = 1000 / timing.probeIntervalMs;
  const directFails = 1 - (1 - loss) ** 2;
  const arrives = 1 - loss;
  // Count the request to each helper, its ping, the target's ack, and the helper's ack or nack, each weighted by the
  // probability that the packet that triggers it arrives.
  const perHelper = 1 + arrives + arrives ** 2 + arrives;
  return perProbe * (1 + arrives + directFails * timing.indirectChecks * perHelper);
}
