/**
 * Finds the nodes that own the shard of a task without declaring it. That happens with colocated sets, with pins, with
 * too few shards, and if no process that declares the task accepts shards.
 */
import { type MissingTasks, parseHealthReport } from '../../model/health/health-report.ts';
import type { MemberView, NodeView } from '../../model/node/node-view.ts';
import { TAG_HEALTH, TAG_TASKS } from '../../model/gossip/tags.ts';
import type { ShardMap } from '../../model/shards/shard-map.ts';
import { parseTaskSets, type TaskSetInfo, taskSetId } from '../../model/workloads/task-sets.ts';
import { CARRIERS_MAX, carriersOf, isColocated } from '../../model/workloads/task-table.ts';

/** Returns this node's task sets of which these peers have a task that they do not run. */
export function findMissingTasks(view: NodeView, peers: readonly MemberView[]): MissingTasks[] {
  const { shardMap } = view;
  if (shardMap === undefined) return [];
  return setsOf(view.members.find(({ name }) => name === view.id)).flatMap((set) => {
    const needs = listNeeds(set, shardMap);
    const lacks = (peer: MemberView): boolean => {
      const needed = needs.get(peer.name);
      const declared = setsOf(peer).find((one) => taskSetId(one) === taskSetId(set));
      return needed !== undefined && (declared === undefined || (declared.count ?? 0) < needed);
    };
    return peers
      .filter((peer) => peer.status === 'alive' && peer.tagsComplete && lacks(peer))
      .map(({ name }) => ({ node: name, set: set.name }));
  });
}

/** Returns the sets that other nodes miss on this one. Repeating them puts the problem in this node's log. */
export function tasksMissedByOthers({ id, members }: NodeView): MissingTasks[] {
  const own = setsOf(members.find(({ name }) => name === id));
  return members
    .filter(({ name, status, tags }) => name !== id && status === 'alive' && tags.has(TAG_HEALTH))
    .flatMap(({ tags }) => parseHealthReport(tags.get(TAG_HEALTH) ?? '').noTasks)
    .filter(({ node, set }) => node === id && !own.some(({ name }) => name === set));
}

function setsOf(member: MemberView | undefined): TaskSetInfo[] {
  return parseTaskSets(member?.tags.get(TAG_TASKS));
}

/** Returns the nodes that own a shard of the set, each with the count that it must declare, which is 0 for names. */
function listNeeds(set: TaskSetInfo, { shardCount, taskTable, owners, ownerOf }: ShardMap): Map<string, number> {
  const { count } = set;
  const colocated = isColocated(taskTable, taskSetId(set));
  const shards = colocated
    ? ownerOf.subarray(0, shardCount).keys()
    : carriersOf(taskTable ?? [], taskSetId(set), shardCount);
  const period = colocated ? shardCount : CARRIERS_MAX;
  const needs = new Map<string, number>();
  for (const [index, shard] of [...shards].slice(0, count).entries()) {
    const node = owners[ownerOf[shard] as number]?.node ?? '';
    const needed = count === undefined ? 0 : count - ((count - 1 - index) % period);
    needs.set(node, Math.max(needs.get(node) ?? 0, needed));
  }
  return needs;
}
