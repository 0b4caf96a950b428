/** Finds the nodes that do not run a task set, although its tasks follow the shards to them. */
import { type MissingTasks, parseHealthReport } from '../../model/health/health-report.ts';
import type { MemberView, NodeView } from '../../model/node/node-view.ts';
import { TAG_HEALTH, TAG_TASKS } from '../../model/gossip/tags.ts';
import { parseTaskSets, type TaskSetInfo } from '../../model/workloads/task-sets.ts';

/** Returns this node's task sets that these peers need if they own shards, but do not run. */
export function findMissingTasks(view: NodeView, peers: readonly MemberView[]): MissingTasks[] {
  const own = setsOf(view.members.find(({ name }) => name === view.id));
  if (own.length === 0) return [];
  return peers
    .filter(({ status, tagsComplete }) => status === 'alive' && tagsComplete)
    .flatMap((peer) => {
      const running = new Set(setsOf(peer).map(({ name }) => name));
      const missing = own.filter((set) => !running.has(set.name) && isNeededOn(peer.name, set, view));
      return missing.map(({ name }) => ({ node: peer.name, set: name }));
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

/** Placement rules can keep the shards of numbered tasks on some nodes. Without them, any shard can move anywhere. */
function isNeededOn(node: string, { count }: TaskSetInfo, { shardMap, shardSettings }: NodeView): boolean {
  const { pins = [], avoided = [] } = shardSettings ?? {};
  if (count === undefined || shardMap === undefined || pins.length + avoided.length === 0) return true;
  const owner = shardMap.owners.findIndex((one) => one.node === node);
  return shardMap.ownerOf.subarray(0, Math.min(count, shardMap.shardCount)).includes(owner);
}
