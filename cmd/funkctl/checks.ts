/** What `funkctl check` finds in a cluster, as a pure function of what its nodes have answered. */
import type { ClusterMember, NodeStatus } from '../../src/client.ts';
import { formatDuration } from '../../src/model/text/durations.ts';

/** In the order of the exit codes of monitoring plug-ins. */
export type Grade = 'ok' | 'warning' | 'critical' | 'unknown';
export const GRADES: readonly Grade[] = ['ok', 'warning', 'critical', 'unknown'];

export interface Limits {
  readonly warning: number;
  readonly critical: number;
}

export interface Thresholds {
  readonly spareVoters: Limits;
  readonly unserved: Limits;
  readonly clock: Limits;
  readonly loopDelay: Limits;
  readonly certificate: Limits;
}

export interface NodeReading {
  readonly status: NodeStatus;
  /** By how much its clock is ahead of the one here; less exact by half of `roundTripMs`. */
  readonly aheadMs: number;
  readonly roundTripMs: number;
}

export interface ClusterReading {
  readonly members: readonly ClusterMember[];
  /** By node id; nodes that did not answer are missing. */
  readonly nodes: ReadonlyMap<string, NodeReading>;
  /** Of the active map; empty before the first. */
  readonly owners: readonly { readonly nodeId: string; readonly boot: number; readonly shardCount: number }[];
}

export interface Finding {
  readonly name: string;
  readonly grade: Grade;
  readonly text: string;
  /** Undefined for a state that is no number. Times in milliseconds. */
  readonly value?: number;
}

export function findingsIn(reading: ClusterReading, thresholds: Thresholds): readonly Finding[] {
  const nodes = [...reading.nodes.values()];
  return [
    votersOf(nodes, thresholds.spareVoters),
    shardsOf(reading, thresholds.unserved),
    nodesOf(reading),
    diskOf(nodes),
    clocksOf(nodes, thresholds.clock),
    loopOf(nodes, thresholds.loopDelay),
    certificatesOf(nodes, thresholds.certificate),
    versionsOf(nodes),
    applicationsOf(reading),
  ];
}

/** The worst of them; what is unknown is no reason to hide what is critical. */
export function worstOf(findings: readonly Finding[]): Grade {
  const order: readonly Grade[] = ['ok', 'unknown', 'warning', 'critical'];
  return findings.reduce<Grade>(
    (worst, { grade }) => (order.indexOf(grade) > order.indexOf(worst) ? grade : worst),
    'ok',
  );
}

function above(value: number, { warning, critical }: Limits): Grade {
  return value >= critical ? 'critical' : value >= warning ? 'warning' : 'ok';
}

function below(value: number, { warning, critical }: Limits): Grade {
  return value < critical ? 'critical' : value < warning ? 'warning' : 'ok';
}

/** The leader knows best who votes; without one the node that misses most. */
function votersOf(nodes: readonly NodeReading[], limits: Limits): Finding {
  const all = nodes.map(({ status }) => status).filter(({ voterCount }) => voterCount > 0);
  const [first] = all.toSorted(
    (a, b) => Number(b.role === 'Leader') - Number(a.role === 'Leader') || b.votersDown - a.votersDown,
  );
  if (first === undefined) return { name: 'voters', grade: 'unknown', text: 'no node knows the voters' };
  const { voterCount, votersDown } = first;
  const spare = Math.floor((voterCount - 1) / 2) - votersDown;
  const hasLeader = all.some(({ role }) => role === 'Leader');
  const down = votersDown === 0 ? '' : `, ${votersDown} of them down`;
  const text = `${voterCount} ${voterCount === 1 ? 'voter' : 'voters'}${down}: ${spare < 0 ? 'quorum is lost' : `${spare} ${votersDown === 0 ? '' : 'more '}can fail`}`;
  if (!hasLeader) return { name: 'voters', grade: 'critical', text: `${text}; there is no leader`, value: spare };
  return { name: 'voters', grade: below(spare, limits), text, value: spare };
}

function shardsOf({ owners, nodes }: ClusterReading, limits: Limits): Finding {
  if (owners.length === 0) return { name: 'shards', grade: 'ok', text: 'there is no shard map yet', value: 0 };
  const idle = owners.filter(({ nodeId, boot, shardCount }) => {
    const status = nodes.get(nodeId)?.status;
    return shardCount > 0 && (status === undefined || status.boot !== boot || !status.holdsLease);
  });
  const unserved = idle.reduce((sum, { shardCount }) => sum + shardCount, 0);
  const text =
    unserved === 0
      ? 'all shards are served'
      : `${unserved} shards are not served; they are owned by ${namesOf(idle.map((owner) => owner.nodeId))}`;
  return { name: 'shards', grade: above(unserved, limits), text, value: unserved };
}

function nodesOf({ members, nodes }: ClusterReading): Finding {
  const failed = members.filter(({ serfState }) => serfState === 'failed').map(({ name }) => name);
  const silent = members
    .filter(
      ({ name, serfState, managementAddress }) => serfState === 'alive' && managementAddress !== '' && !nodes.has(name),
    )
    .map(({ name }) => name);
  const texts = [
    ...(failed.length === 0 ? [] : [`${namesOf(failed)} failed`]),
    ...(silent.length === 0 ? [] : [`${namesOf(silent)} did not respond to funkctl`]),
  ];
  const value = failed.length + silent.length;
  return {
    name: 'nodes',
    grade: value === 0 ? 'ok' : 'warning',
    text: texts.join('; ') || (nodes.size === 1 ? '1 node responds' : `${nodes.size} nodes respond`),
    value,
  };
}

function diskOf(nodes: readonly NodeReading[]): Finding {
  const short = nodes.filter(({ status }) => status.room !== 'enough');
  const hanging = nodes.filter(({ status }) => status.ailment === 'disk');
  const isFull = short.some(({ status }) => status.room === 'full') || hanging.length > 0;
  const grade = isFull ? 'critical' : short.length > 0 ? 'warning' : 'ok';
  const texts = [
    ...short.map(({ status }) => `${status.nodeId} is ${status.room === 'full' ? 'full' : 'nearly full'}`),
    ...hanging.map(({ status }) => `${status.nodeId} is stalled`),
  ];
  return { name: 'disk', grade, text: texts.join(', ') || 'all disks have free space', value: texts.length };
}

function clocksOf(nodes: readonly NodeReading[], limits: Limits): Finding {
  const ahead = nodes.toSorted((a, b) => a.aheadMs - b.aheadMs);
  const [slow, fast] = [ahead[0], ahead.at(-1)];
  if (slow === undefined || fast === undefined || slow === fast)
    return { name: 'clocks', grade: 'ok', text: 'there is no other node to compare with', value: 0 };
  // What the way of the answers may have added is no difference.
  const apart = Math.max(0, Math.round(fast.aheadMs - slow.aheadMs - (fast.roundTripMs + slow.roundTripMs) / 2));
  const text =
    apart === 0
      ? 'no measurable difference'
      : `the clock of ${fast.status.nodeId} is ${formatDuration(apart)} ahead of ${slow.status.nodeId}`;
  return { name: 'clocks', grade: above(apart, limits), text, value: apart };
}

function loopOf(nodes: readonly NodeReading[], limits: Limits): Finding {
  const worst = nodes.toSorted((a, b) => b.status.loopDelayMs - a.status.loopDelayMs)[0];
  const delay = Math.round(worst?.status.loopDelayMs ?? 0);
  const text = `the largest event loop delay is ${delay} ms${worst === undefined ? '' : `, on ${worst.status.nodeId}`}`;
  return { name: 'loop', grade: above(delay, limits), text, value: delay };
}

function certificatesOf(nodes: readonly NodeReading[], limits: Limits): Finding {
  const secured = nodes.filter(({ status }) => status.certificateEndsInMs !== 0);
  const first = secured.toSorted((a, b) => a.status.certificateEndsInMs - b.status.certificateEndsInMs)[0]?.status;
  if (first === undefined) return { name: 'certificates', grade: 'ok', text: 'the nodes do not use certificates' };
  const left = first.certificateEndsInMs;
  const grade = below(left, limits);
  const text =
    left < 0
      ? `the certificate of ${first.nodeId} has expired`
      : `the first to expire is on ${first.nodeId}, in ${formatDuration(left)}`;
  return {
    name: 'certificates',
    grade: grade === 'ok' && first.certificateIsOverdue ? 'warning' : grade,
    text,
    value: left,
  };
}

function versionsOf(nodes: readonly NodeReading[]): Finding {
  const versions = [...new Set(nodes.map(({ status }) => status.version || 'an older version'))].sort();
  const grade = versions.length > 1 ? 'warning' : 'ok';
  return { name: 'versions', grade, text: `nodes run ${versions.join(', ')}`, value: versions.length };
}

function applicationsOf({ members }: ClusterReading): Finding {
  const down = members
    .filter(({ serfState, tags }) => serfState === 'alive' && tags['fn.app'] === 'down')
    .map(({ name }) => name);
  const text = down.length === 0 ? 'no health check is failing' : `the health check is failing on ${namesOf(down)}`;
  return { name: 'applications', grade: down.length === 0 ? 'ok' : 'warning', text, value: down.length };
}

const NAMED_MAX = 5;

function namesOf(names: readonly string[]): string {
  const more = names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : '';
  return names.slice(0, NAMED_MAX).join(', ') + more;
}
