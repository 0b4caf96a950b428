/** Applies the catalog's causes, as the alerts do: a cause hides its consequences. */
import type { Condition } from './finding.ts';
import { type ProblemName, PROBLEMS } from './problems.ts';

/** Returns the conditions that no other one explains, without the nodes for which one does. */
export function unexplained(all: readonly Condition[]): Condition[] {
  return all
    .filter((condition) => directCause(condition, all) === undefined)
    .map((condition) => {
      const explained = localCausesOf(condition, all);
      return explained.size === 0
        ? condition
        : { ...condition, nodes: condition.nodes.filter((n) => !explained.has(n)) };
    });
}

/** Returns the condition that ultimately explains this one, which is the condition itself if no other does. */
export function rootCause(condition: Condition, all: readonly Condition[]): Condition {
  const cause = directCause(condition, all);
  return cause === undefined ? condition : rootCause(cause, all);
}

function directCause(condition: Condition, all: readonly Condition[]): Condition | undefined {
  const { problem, nodes } = condition;
  const local = localCausesOf(condition, all);
  const [cause] = having(problem && PROBLEMS[problem].causes, all);
  return cause ?? (nodes.every((node) => local.has(node)) ? local.get(nodes[0] ?? '') : undefined);
}

/** Returns the first local cause on each node. */
function localCausesOf({ problem }: Condition, all: readonly Condition[]): Map<string, Condition> {
  const causes = having(problem && PROBLEMS[problem].localCauses, all).reverse();
  return new Map(causes.flatMap((cause) => cause.nodes.map((node) => [node, cause] as const)));
}

function having(problems: readonly ProblemName[] | undefined, all: readonly Condition[]): Condition[] {
  return all.filter(({ problem }) => problem !== undefined && problems?.includes(problem) === true);
}
