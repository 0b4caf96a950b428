/** Converts the differences between two cluster states into timeline events. */
import { TAG_DRAINED } from '../../../model/gossip/tags.ts';
import { stateWord } from '../../../model/node/member-list.ts';
import type { MemberPart } from './messages.ts';
import { emptiedOwners, type ClusterState, type ShardMapState, voterNames } from './cluster-state.ts';
import { countText } from './times.ts';

export interface TimelineEvent {
  /** The time of the event, in milliseconds since the Unix epoch. */
  readonly at: number;
  readonly kind: 'member' | 'leader' | 'map' | 'voters' | 'node' | 'permit';
  readonly isBad: boolean;
  readonly text: string;
}

/** If more members than this change at the same time, they are summarized in one line. */
const MEMBERS_MAX = 5;

/** Returns the events between two states. `before` is undefined if the page has just been opened. */
export function timelineEventsBetween(before: ClusterState | undefined, after: ClusterState): readonly TimelineEvent[] {
  if (before === undefined || before === after) return [];
  const at = after.wall;
  const toEvent = (kind: TimelineEvent['kind'], text: string, isBad: boolean = false): TimelineEvent => ({
    at,
    kind,
    text,
    isBad,
  });
  return [
    ...memberLines(before, after).map(([text, isBad]) => toEvent('member', text, isBad)),
    ...leaderLines(before, after).map(([text, isBad]) => toEvent('leader', text, isBad)),
    ...voterLines(before, after).map((text) => toEvent('voters', text)),
    ...mapLines(before.map, after).map((text) => toEvent('map', text)),
    ...nodeLines(before, after).map(([text, isBad]) => toEvent('node', text, isBad)),
    ...permitLines(before, after).map((text) => toEvent('permit', text)),
  ];
}

type Line = readonly [text: string, isBad: boolean];

function memberLines(before: ClusterState, after: ClusterState): Line[] {
  if (before.members === after.members) return [];
  const old = new Map(before.members.map((member) => [member.name, member]));
  const changes = new Map<string, string[]>();
  for (const member of after.members) {
    const change = describeStatusChange(old.get(member.name), member);
    old.delete(member.name);
    if (change !== undefined) changes.set(change, [...(changes.get(change) ?? []), member.name]);
  }
  if (old.size > 0) changes.set('forgotten', [...old.keys()]);
  return [...changes].flatMap(([change, names]) => linesFor(change, names));
}

function describeStatusChange(old: MemberPart | undefined, member: MemberPart): string | undefined {
  const status = stateWord(member);
  if (status === (old && stateWord(old))) return undefined;
  if (old === undefined) return status === 'alive' ? 'joined' : undefined;
  return status === 'alive' ? 'rejoined' : status;
}

function linesFor(change: string, names: readonly string[]): Line[] {
  const isBad = change === 'failed';
  const verb: Readonly<Record<string, string>> = {
    failed: 'is down or unreachable',
    left: 'left',
    leaving: 'is leaving',
    removed: 'was removed from the cluster',
    unknown: 'is unknown to gossip',
    forgotten: 'was removed from the member list',
  };
  if (names.length <= MEMBERS_MAX) return names.map((name) => [`${name} ${verb[change] ?? change}`, isBad]);
  const many: Readonly<Record<string, string>> = {
    failed: 'are down or unreachable',
    left: 'left',
    leaving: 'are leaving',
    removed: 'were removed from the cluster',
    unknown: 'are unknown to gossip',
    forgotten: 'were removed from the member list',
  };
  return [[`${names.length} members ${many[change] ?? change}: ${names.slice(0, 3).join(', ')}, …`, isBad]];
}

function leaderLines({ node: old }: ClusterState, { node }: ClusterState): Line[] {
  if (node.leader === old.leader) return [];
  if (node.leader === '') return [[`${old.leader} is no longer the leader`, true]];
  const place = old.leader === '' ? '' : `, replacing ${old.leader}`;
  return [[`${node.leader} was elected leader in term ${node.term}${place}`, false]];
}

function voterLines(before: ClusterState, after: ClusterState): string[] {
  const old = voterNames(before);
  const voters = voterNames(after);
  const added = voters.filter((name) => !old.includes(name));
  const removed = old.filter((name) => !voters.includes(name));
  return [
    ...(added.length > 0 ? [`Voters added: ${added.join(', ')}`] : []),
    ...(removed.length > 0 ? [`Voters removed: ${removed.join(', ')}`] : []),
  ];
}

function mapLines(old: ShardMapState | undefined, { map, members }: ClusterState): string[] {
  if (map === undefined || map.version === old?.version) return [];
  if (old === undefined) return [`${countText(map.shardCount)} shards were assigned for the first time`];
  if (map.shardCount !== old.shardCount || map.nextShardCount !== old.nextShardCount)
    return [
      map.nextShardCount > 0
        ? `Resizing to ${countText(map.nextShardCount)} shards has started`
        : `The cluster now has ${countText(map.shardCount)} shards`,
    ];
  const moved = movedBetween(old, map).length;
  if (moved === 0) return [];
  const bare = emptiedOwners(old, map);
  const isDrained = (node: string): boolean => members.some(({ name, tags }) => name === node && TAG_DRAINED in tags);
  const [one, many] = bare.every(isDrained)
    ? ['was drained', 'were drained']
    : ['no longer owns any shards', 'no longer own any shards'];
  const why = bare.length === 0 ? '' : `: ${bare.slice(0, MEMBERS_MAX).join(', ')} ${bare.length === 1 ? one : many}`;
  return [`${countText(moved)} ${moved === 1 ? 'shard has' : 'shards have'} a new owner${why}`];
}

/** Returns the shards whose owner has changed. */
export function movedBetween(old: ShardMapState, map: ShardMapState): readonly number[] {
  const moved: number[] = [];
  const length = Math.min(old.ownerOf.length, map.ownerOf.length);
  for (let shard = 0; shard < length; shard++) {
    const before = old.ownerOf[shard] as number;
    const after = map.ownerOf[shard] as number;
    if (old.owners[before]?.node !== map.owners[after]?.node) moved.push(shard);
  }
  return moved;
}

const WAITS: Readonly<Record<string, string>> = {
  quorum: 'a quorum',
  leader: 'a leader',
  members: 'other members',
  conflict: 'a cluster name conflict to be resolved',
};

function nodeLines({ node: old }: ClusterState, { node }: ClusterState): Line[] {
  const lines: Line[] = [];
  if (node.waiting !== null && node.waiting.reason !== old.waiting?.reason)
    lines.push([`${node.id} is waiting for ${WAITS[node.waiting.reason] ?? node.waiting.reason}`, true]);
  if (node.state !== old.state && (node.state === 'Draining' || old.state === 'Draining'))
    lines.push([node.state === 'Draining' ? `${node.id} is drained` : `${node.id} can serve shards again`, false]);
  return lines;
}

function permitLines({ node: { permit: old } }: ClusterState, { node: { permit } }: ClusterState): string[] {
  if (permit === null) return old === null ? [] : [`The restart permit for ${old.node} was released`];
  return permit.node === old?.node ? [] : [`${permit.holder} acquired the restart permit for ${permit.node}`];
}
