/** Diagnoses a cluster in three steps: the rules find conditions, causes hide their consequences, and messages are written for the rest. */
import { NodeNames } from '../text/node-names.ts';
import { unexplained } from './causes.ts';
import { type ClusterFacts, factsOfMembers } from './cluster-facts.ts';
import type { Condition, Finding } from './finding.ts';
import type { MemberFacts } from './member-facts.ts';
import { findConditions, observedConditions } from './rules.ts';
import { writeFinding } from './sentences.ts';

/** Returns the findings for people: at least one, with the most severe first. Pauses come last. */
export function diagnoseCluster(facts: ClusterFacts): readonly [Finding, ...Finding[]] {
  return withState(describeCauses(findConditions(facts), facts), facts);
}

/** Like {@link diagnoseCluster}, but for scripts, which look for consequences too, and need IDs. */
export function allFindings(facts: ClusterFacts): readonly Finding[] {
  const names = new NodeNames([]);
  return withState(
    findConditions(facts).map((condition) => writeFinding(condition, { facts, names, all: [] })),
    facts,
  );
}

/** Formats the problems that the nodes have observed, for the log and the status. */
export function observedProblems(members: readonly MemberFacts[]): string[] {
  const findings = describeCauses(observedConditions(members), factsOfMembers(members));
  return findings.map(({ text, advice }) => `${text} ${advice}`);
}

/** Puts the conditions that no other one explains in words, in the same order and with host names. */
export function describeCauses(all: readonly Condition[], facts: ClusterFacts): Finding[] {
  if (all.length === 0) return [];
  const names = new NodeNames(facts.members);
  return unexplained(all).map((condition) => writeFinding(condition, { facts, names, all }));
}

/** A pause does not replace the finding that the cluster is healthy, because the operator who paused it needs that. */
function withState([worst, ...others]: readonly Finding[], facts: ClusterFacts): readonly [Finding, ...Finding[]] {
  const write = (condition: Condition): Finding =>
    writeFinding(condition, { facts, names: new NodeNames([]), all: [] });
  const pauses = (facts.pauses ?? []).map(({ holder, reason }) =>
    write({ severity: 'notice', reason: 'paused', nodes: [], details: [holder, reason] }),
  );
  return [worst ?? write({ severity: 'healthy', reason: 'healthy', nodes: [] }), ...others, ...pauses];
}
