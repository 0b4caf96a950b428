/**
 * Tracks the state that a watcher has received. Changes are computed by comparing it with the latest view, so a slow
 * watcher uses bounded memory no matter how much has changed.
 */
import type { Status } from '../../gen/funk/v1/Status.ts';
import type { WatchResponse } from '../../gen/funk/v1/WatchResponse.ts';
import type { NodeEvent } from '../../model/node-event.ts';
import type { NodeView } from '../../model/node-view.ts';
import type { ShardMap } from '../../model/shard-map.ts';
import { shardMapDelta } from '../../api/management/map-delta.ts';
import { memberMessages, shardMapMessage, statusMessage } from './node-messages.ts';
import { settingsMessage } from './shard-messages.ts';

/** The maximum number of notices kept for a slow watcher. When it is exceeded, the oldest are dropped. */
export const NOTICES_MAX = 64;
/** If more members than this have changed, the full list is sent. */
const MEMBER_CHANGES_MAX = 32;

/** The format in which the watcher receives shard maps. */
export interface MapFormat {
  /** Whether to send each map as a delta from the previous one. */
  readonly deltas: boolean;
  /** Whether to send full maps in compact form. */
  readonly packed: boolean;
  /** The map that the watcher already has. */
  readonly since: ShardMap | undefined;
}

export class WatchState {
  readonly #format: MapFormat;
  #isFirst = true;
  #status = '';
  /** The last message sent for each member, as JSON without the age fields, keyed by member name. */
  readonly #members = new Map<string, string>();
  #map: ShardMap | undefined;
  #settingsVersion = 0;
  #notices: WatchResponse[] = [];

  constructor(format: MapFormat) {
    this.#format = format;
    this.#map = format.since;
  }

  /** Queues a notice for an event that is not reflected in the view. */
  note(event: NodeEvent): void {
    const text = noticeText(event);
    if (text === undefined) return;
    if (this.#notices.length === NOTICES_MAX) this.#notices.shift();
    this.#notices.push({ notice: { kind: event.kind, text } });
  }

  /** Returns the messages that bring the watcher up to date with `view`. The first call returns the full state. */
  updateTo(view: NodeView, now: number): readonly WatchResponse[] {
    const messages = [
      ...this.#statusChange(view, now),
      ...this.#memberChanges(view, now),
      ...this.#mapChange(view),
      ...this.#settingsChange(view),
    ];
    if (this.#isFirst) messages.push({ synced: {} });
    this.#isFirst = false;
    messages.push(...this.#notices);
    this.#notices = [];
    return messages;
  }

  #statusChange(view: NodeView, now: number): WatchResponse[] {
    const status = statusMessage(view, now);
    const shown = JSON.stringify(withoutProgress(status));
    if (shown === this.#status) return [];
    this.#status = shown;
    return [{ status }];
  }

  #memberChanges(view: NodeView, now: number): WatchResponse[] {
    const all = memberMessages(view, now);
    const names = new Set(all.map((member) => member.name ?? ''));
    const gone = [...this.#members.keys()].filter((name) => !names.has(name));
    const changed = all.filter((member) => {
      const shown = JSON.stringify({ ...member, ageMs: 0, heardMsAgo: 0 });
      const isNew = this.#members.get(member.name ?? '') !== shown;
      this.#members.set(member.name ?? '', shown);
      return isNew;
    });
    for (const name of gone) this.#members.delete(name);
    if (this.#isFirst || gone.length + changed.length > MEMBER_CHANGES_MAX) return [{ members: { members: [...all] } }];
    return [...gone.map((name) => ({ memberRemoved: name })), ...changed.map((member) => ({ member }))];
  }

  #mapChange(view: NodeView): WatchResponse[] {
    const { shardMap } = view;
    const before = this.#map;
    this.#map = shardMap;
    if (shardMap === undefined || isSameMap(shardMap, before)) return [];
    const delta = this.#format.deltas && before !== undefined ? shardMapDelta(shardMap, before) : undefined;
    if (delta !== undefined) return [{ shardMapDelta: delta }];
    return [{ shardMap: shardMapMessage(shardMap, { parts: this.#format.packed ? 'packed' : 'all' }) }];
  }

  #settingsChange({ shardSettings }: NodeView): WatchResponse[] {
    if (shardSettings === undefined || shardSettings.version === this.#settingsVersion) return [];
    this.#settingsVersion = shardSettings.version;
    return [{ shardSettings: settingsMessage(shardSettings) }];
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
function noticeText(event: NodeEvent): string | undefined {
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
