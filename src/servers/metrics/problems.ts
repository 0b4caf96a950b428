/** Turns the conditions that the health rules find into the samples that the alerts select. */
import type { ClusterFacts } from '../../model/health/cluster-facts.ts';
import { type Condition, subjectsOf } from '../../model/health/finding.ts';
import { countUnserved, markDispensable, memberFactsOf } from '../../model/health/member-facts.ts';
import { shardsByNode, slotCount } from '../../model/shards/shard-map.ts';
import { GRADE_OF, PROBLEMS } from '../../model/health/problems.ts';
import { TAG_YIELDS } from '../../model/gossip/tags.ts';
import { NodeNames } from '../../model/text/node-names.ts';
import type { Reading } from './families.ts';
import { otherClusters } from './node.ts';

const SUBJECTS_MAX = 8;

type ProblemSample = readonly [problem: string, severity: string, scope: string, subject: string, value: number];

export function clusterFactsOf({ view, stats, nowMs, certificate }: Reading): ClusterFacts {
  const { id, leader = '', waiting } = view;
  const owned = shardsByNode(view.shardMap);
  // In a large cluster, a non-voter does not report a lost lease in gossip.
  const lacksLease = view.role === 'NonVoter' && leader !== '' && !view.holdsLease && stats.sharding.shardsOwned > 0;
  const known = memberFactsOf(view).map((one) => (lacksLease && one.name === id ? { ...one, lacksLease } : one));
  const members = markDispensable(known, owned, leader);
  return {
    node: id,
    // The alerts wait long enough for a normal start, and must fire if every node is stuck in it.
    state: 'Operational',
    stateForMs: nowMs - view.stateSince,
    leader,
    isNonMember: view.role === 'NonMember',
    members,
    shardCount: view.shardMap === undefined ? 0 : slotCount(view.shardMap),
    unserved: countUnserved(members, owned),
    isMoving: view.pendingVersion !== undefined,
    waiting: waiting && { ...waiting, forMs: nowMs - waiting.since },
    certificate,
    loopDelayMs: stats.loop.delayP99Ms,
    hasRival: view.clusterId !== undefined && otherClusters(view) > 0,
    hasYielded: view.members.some(({ name, tags }) => name === id && tags.has(TAG_YIELDS)),
  };
}

export function problemSamples(conditions: readonly Condition[], self: string): ProblemSample[] {
  return conditions.flatMap((condition) => {
    const { problem } = condition;
    if (problem === undefined) return [];
    const { severity, isNodeScoped } = PROBLEMS[problem];
    const subjects = subjectsOf(condition).slice(0, SUBJECTS_MAX);
    return (subjects.length === 0 ? [''] : subjects).map((subject): ProblemSample => {
      const scope = isNodeScoped && (subject === '' || subject === self) ? 'node' : 'cluster';
      return [problem, GRADE_OF[severity], scope, subject, 1];
    });
  });
}

/** Returns the host names that `funkctl` shows in place of this node's ID and those of the affected nodes. */
export function nameSamples(conditions: readonly Condition[], facts: ClusterFacts): [string, string, number][] {
  const names = new NodeNames(facts.members);
  const nodes = new Set([facts.node, ...conditions.flatMap((condition) => condition.nodes.slice(0, SUBJECTS_MAX))]);
  return [...nodes].filter((node) => names.nameOf(node) !== node).map((node) => [node, names.nameOf(node), 1]);
}
