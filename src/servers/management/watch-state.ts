/**
 * The state that watchers receive. All watchers share these snapshots and the messages that lead from one to another.
 * A watcher only remembers its last snapshot, so a slow one uses bounded memory no matter how much has changed.
 */
import type { Member } from '../../gen/funk/v1/Member.ts';
import type { Status } from '../../gen/funk/v1/Status.ts';
import type { WatchResponse } from '../../gen/funk/v1/WatchResponse.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import type { ShardMap } from '../../model/shards/shard-map.ts';
import { shardMapDelta } from '../../api/management/map-delta.ts';
import { memberMessages, shardMapMessage, statusMessage } from './node-messages.ts';
import { settingsMessage } from './shard-messages.ts';
import { shared } from './shared-responses.ts';

/** If more members than this have changed, the full list is sent. */
const MEMBER_CHANGES_MAX = 32;
const SYNCED: WatchResponse = shared({ synced: {} });

/** The format in which a watcher receives shard maps. */
export interface MapFormat {
  /** Whether to send each map as a delta from the previous one. */
  readonly deltas: boolean;
  /** Whether to send full maps in compact form. */
  readonly packed: boolean;
}

export class WatchState {
  readonly #status: StatusPart;
  readonly #members: MembersPart;
  readonly #map: MapPart | undefined;
  readonly #settings: WatchResponse | undefined;

  /** The map and the settings are taken from `before` if they have not changed, so they are not encoded again. */
  constructor(view: NodeView, now: number, before: WatchState | undefined) {
    const status = statusMessage(view, now);
    this.#status = { message: shared({ status }), text: JSON.stringify(withoutProgress(status)) };
    this.#members = new MembersPart(memberMessages(view, now));
    const { shardMap, shardSettings } = view;
    const earlierMap = before === undefined ? undefined : before.#map;
    this.#map = shardMap && (isSameMap(shardMap, earlierMap?.map) ? earlierMap : new MapPart(shardMap));
    const earlierSettings = before === undefined ? undefined : before.#settings;
    const earlierVersion = earlierSettings?.shardSettings?.version ?? 0;
    const hasNewSettings = shardSettings !== undefined && shardSettings.version !== earlierVersion;
    this.#settings = hasNewSettings ? shared({ shardSettings: settingsMessage(shardSettings) }) : earlierSettings;
  }

  /** Returns the full state for a new watcher. `known` is the map that it already has. */
  full(format: MapFormat, known: ShardMap | undefined): WatchResponse[] {
    const map = this.#map?.changeSince(known, format);
    return [this.#status.message, this.#members.list, map, this.#settings, SYNCED].filter((one) => one !== undefined);
  }

  /** Returns the messages for a watcher that has received `before`. */
  changesSince(before: WatchState, format: MapFormat): WatchResponse[] {
    return [
      this.#status.text === before.#status.text ? undefined : this.#status.message,
      ...this.#members.changesSince(before.#members),
      this.#map?.changeSince(before.#map?.map, format),
      this.#settings === before.#settings ? undefined : this.#settings,
    ].filter((one) => one !== undefined);
  }

  /** Returns true if only fields that change constantly, such as ages, differ. */
  isLike(other: WatchState): boolean {
    const hasSameShards = this.#map === other.#map && this.#settings === other.#settings;
    const hasSameMembers = this.#members.changesSince(other.#members).length === 0;
    return hasSameShards && hasSameMembers && this.#status.text === other.#status.text;
  }
}

interface StatusPart {
  readonly message: WatchResponse;
  /** The status as JSON, without the fields that change constantly. */
  readonly text: string;
}

class MembersPart {
  readonly list: WatchResponse;
  readonly #members: readonly Member[];
  /** Each member as JSON without the age fields, by name. */
  readonly #texts: ReadonlyMap<string, string>;
  readonly #changes: WeakMap<MembersPart, readonly WatchResponse[]> = new WeakMap();

  constructor(members: readonly Member[]) {
    this.list = shared({ members: { members: [...members] } });
    this.#members = members;
    this.#texts = new Map(members.map((one) => [one.name ?? '', JSON.stringify({ ...one, ageMs: 0, heardMsAgo: 0 })]));
  }

  changesSince(before: MembersPart): readonly WatchResponse[] {
    const changes = this.#changes.get(before) ?? this.#compareWith(before.#texts);
    this.#changes.set(before, changes);
    return changes;
  }

  #compareWith(texts: ReadonlyMap<string, string>): readonly WatchResponse[] {
    const gone = [...texts.keys()].filter((name) => !this.#texts.has(name));
    const changed = this.#members.filter(({ name = '' }) => texts.get(name) !== this.#texts.get(name));
    if (gone.length + changed.length > MEMBER_CHANGES_MAX) return [this.list];
    return [...gone.map((name) => shared({ memberRemoved: name })), ...changed.map((member) => shared({ member }))];
  }
}

class MapPart {
  readonly map: ShardMap;
  readonly #full: { all?: WatchResponse; packed?: WatchResponse } = {};
  /** The deltas from earlier maps. One is undefined if the change cannot be sent as a delta. */
  readonly #deltas: WeakMap<ShardMap, WatchResponse | undefined> = new WeakMap();

  constructor(map: ShardMap) {
    this.map = map;
  }

  changeSince(before: ShardMap | undefined, { deltas, packed }: MapFormat): WatchResponse | undefined {
    if (isSameMap(this.map, before)) return undefined;
    const delta = deltas && before !== undefined ? this.#deltaFrom(before) : undefined;
    if (delta !== undefined) return delta;
    const parts = packed ? 'packed' : 'all';
    this.#full[parts] ??= shared({ shardMap: shardMapMessage(this.map, { parts }) });
    return this.#full[parts];
  }

  #deltaFrom(before: ShardMap): WatchResponse | undefined {
    if (!this.#deltas.has(before)) {
      const delta = shardMapDelta(this.map, before);
      this.#deltas.set(before, delta && shared({ shardMapDelta: delta }));
    }
    return this.#deltas.get(before);
  }
}

function isSameMap(map: ShardMap, shown: ShardMap | undefined): boolean {
  return map.version === shown?.version && map.committedAt === shown.committedAt && map.shardHash === shown.shardHash;
}

/** Clears the fields that change constantly and do not justify a message on their own. */
function withoutProgress(status: Status): Status {
  const waiting = status.waiting ? { ...status.waiting, forMs: 0 } : null;
  const pauses = (status.pauses ?? []).map((pause) => ({ ...pause, endsInMs: 0 }));
  return { ...status, stateForMs: 0, commitIndex: 0, appliedIndex: 0, waiting, pauses };
}

/** Returns the notice text for an event that leaves no trace in the view, or undefined for other events. */
export function noticeText(event: NodeEvent): string | undefined {
  switch (event.kind) {
    case 'warning':
      return event.text;
    case 'clusterConflict':
      return `${event.node} belongs to another cluster with the same name: ${event.theirs}; this cluster is ${event.ours}`;
    case 'clusterDissolved':
      return `cluster ${event.ours} is empty and is merging into cluster ${event.into}`;
    case 'memberReaped':
      return `${event.member.name} was reaped after being ${event.member.status} for a long time`;
    case 'stopped':
      return event.reason;
    default:
      return undefined;
  }
}
