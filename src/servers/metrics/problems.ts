/** Turns the findings of the health rules into the samples that the alerts select. */
import { countUnserved, markDispensable, memberFactsOf, shardCountsOf } from '../../model/health/member-facts.ts';
import { GRADE_OF, type ProblemName, PROBLEMS } from '../../model/health/problems.ts';
import { type ClusterFacts, findProblems } from '../../model/health/verdict.ts';
import { TAG_YIELDS } from '../../model/gossip/tags.ts';
import type { Reading } from './families.ts';
import { otherClusters } from './node.ts';

const SUBJECTS_MAX = 8;
/** The default of `funkctl check --loop-delay`. */
const LOOP_DELAY_MS = 100;
/** The findings that the leader cannot make for another node. */
const OWN_PROBLEMS: readonly ProblemName[] = ['Waiting', 'SeveralClusters', 'CertificateOverdue', 'CertificateExpired'];

type ProblemSample = readonly [problem: string, severity: string, scope: string, subject: string, value: number];

export function clusterFactsOf({ view, nowMs, certificate }: Reading): ClusterFacts {
  const { leader = '', waiting } = view;
  const owned = shardCountsOf(view);
  const members = markDispensable(memberFactsOf(view), owned, leader);
  return {
    node: view.id,
    state: view.state,
    stateForMs: nowMs - view.stateSince,
    leader,
    isNonMember: view.role === 'NonMember',
    members,
    shardCount: view.shardMap?.shardCount ?? 0,
    unserved: countUnserved(members, owned),
    isMoving: view.pendingVersion !== undefined,
    waiting: waiting && { ...waiting, forMs: nowMs - waiting.since },
    certificate,
  };
}

export function problemSamples(reading: Reading, facts: ClusterFacts): ProblemSample[] {
  const samples = findProblems(facts).flatMap(({ problem, subjects = [] }) => {
    if (problem === undefined) return [];
    const scope = OWN_PROBLEMS.includes(problem) ? 'node' : 'cluster';
    return (subjects.length === 0 ? [''] : subjects.slice(0, SUBJECTS_MAX)).map((one) => toSample(problem, scope, one));
  });
  return [...samples, ...statusSamples(reading)];
}

/** Returns the problems that are not gossiped, and that `funkctl check` reads from each node's status. */
function statusSamples({ view, stats }: Reading): ProblemSample[] {
  const { id, leader, members } = view;
  const samples: ProblemSample[] = [];
  if (leader === undefined && view.kind !== 'non-member') samples.push(toSample('NoLeader', 'cluster', ''));
  if (view.waiting !== undefined) samples.push(toSample('Waiting', 'node', id));
  if (stats.loop.delayP99Ms >= LOOP_DELAY_MS) samples.push(toSample('Late', 'node', id));
  const lacksLease = view.role === 'NonVoter' && leader !== undefined && !view.holdsLease;
  if (lacksLease && stats.sharding.shardsOwned > 0) samples.push(toSample('ShardsUnserved', 'node', id));
  if (view.clusterId !== undefined && otherClusters(view) > 0) samples.push(toSample('SeveralClusters', 'node', ''));
  if (members.some(({ name, tags }) => name === id && tags.has(TAG_YIELDS)))
    samples.push(toSample('ClusterStopped', 'node', ''));
  return samples;
}

function toSample(problem: ProblemName, scope: 'node' | 'cluster', subject: string): ProblemSample {
  return [problem, GRADE_OF[PROBLEMS[problem].severity], scope, subject, 1];
}
