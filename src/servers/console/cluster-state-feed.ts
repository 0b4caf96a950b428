/**
 * Sends the cluster state to browsers, followed by incremental updates. Changes are computed once for all browsers, and
 * only while at least one is connected, so the feed costs nothing otherwise.
 */
import type { NodeHandle } from '../../api/node-handle.ts';
import type { MapPart, MemberPart, NodePart, ClusterStateMessage } from './view/messages.ts';
import { memberEntries, type MemberEntry } from '../../model/node/member-list.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import type { ShardMap } from '../../model/shards/shard-map.ts';
import { isSameMember, mapPart, memberPart, type NodeFacts, nodePart } from './cluster-state-parts.ts';
import { contained, type ReportFailure } from '../../model/node/contained-failures.ts';

/**
 * The minimum interval between updates. Events arrive in bursts, and each update compares all members. Leader changes
 * are sent immediately.
 */
const UPDATE_MS_MIN = 100;
/**
 * The interval between periodic updates. They pick up view changes that do not emit an event, and also serve as a
 * heartbeat for the page.
 */
const PULSE_MS = 2_000;

export interface FeedOptions {
  readonly handle: NodeHandle;
  /** Returns the time in milliseconds since the Unix epoch. */
  readonly wall: () => number;
  readonly facts: () => NodeFacts;
  readonly reportFailure: ReportFailure;
}

export type Viewer = (message: string) => void;

export class ClusterStateFeed {
  readonly #options: FeedOptions;
  readonly #viewers: Set<Viewer> = new Set();
  #shown: SentState | undefined;
  #unsubscribe: (() => void) | undefined;
  #pulse: NodeJS.Timeout | undefined;
  #updateTimer: NodeJS.Timeout | undefined;
  readonly #update: (why?: 'pulse') => void;

  constructor(options: FeedOptions) {
    this.#options = options;
    this.#update = contained(options.reportFailure, 'updating the console', (why?: 'pulse') => this.#sendChanges(why));
  }

  /**
   * Sends the full state to `viewer` immediately, followed by incremental updates. Returns a function that
   * unsubscribes.
   */
  open(viewer: Viewer): () => void {
    if (this.#viewers.size === 0) this.#start();
    else this.#update();
    this.#viewers.add(viewer);
    viewer(JSON.stringify(this.#fullState()));
    return () => {
      const wasViewer = this.#viewers.delete(viewer);
      if (wasViewer && this.#viewers.size === 0) this.#stop();
    };
  }

  #start(): void {
    const { handle } = this.#options;
    this.#shown = new SentState();
    this.#changesFor(this.#shown);
    this.#unsubscribe = handle.subscribe(({ kind }) => {
      if (kind === 'leaderLost' || kind === 'leaderChanged') {
        clearTimeout(this.#updateTimer);
        this.#updateTimer = setTimeout(() => this.#update(), 0);
      } else this.#updateTimer ??= setTimeout(() => this.#update(), UPDATE_MS_MIN);
    });
    this.#pulse = setInterval(() => this.#update('pulse'), PULSE_MS);
  }

  #stop(): void {
    this.#unsubscribe?.();
    clearInterval(this.#pulse);
    clearTimeout(this.#updateTimer);
    this.#updateTimer = undefined;
    this.#shown = undefined;
  }

  #sendChanges(why?: 'pulse'): void {
    clearTimeout(this.#updateTimer);
    this.#updateTimer = undefined;
    const changes = this.#shown === undefined ? {} : this.#changesFor(this.#shown);
    if (why === undefined && Object.keys(changes).length === 0) return;
    const message = JSON.stringify({ ...this.#times(), ...changes });
    for (const viewer of [...this.#viewers]) viewer(message);
  }

  #fullState(): ClusterStateMessage {
    return { ...this.#times(), isWhole: true, ...this.#changesFor(new SentState()) };
  }

  #changesFor(shown: SentState): Partial<ClusterStateMessage> {
    const { handle, facts } = this.#options;
    const view = handle.view();
    return shown.changes(view, nodePart(view, facts()));
  }

  #times(): Pick<ClusterStateMessage, 'now' | 'wall'> {
    return { now: Math.round(this.#options.handle.now()), wall: this.#options.wall() };
  }
}

/** The state that has been sent to the browsers. */
class SentState {
  #node = '';
  #map: ShardMap | undefined;
  #members: ReadonlyMap<string, MemberEntry> = new Map();
  /** The parts of the view that the members were derived from. */
  #sources: readonly unknown[] = [];

  changes(view: NodeView, node: NodePart): Partial<ClusterStateMessage> {
    return { ...this.#nodeChange(node), ...this.#memberChanges(view), ...this.#mapChange(view) };
  }

  #nodeChange(node: NodePart): Partial<ClusterStateMessage> {
    const text = JSON.stringify(node);
    if (text === this.#node) return {};
    this.#node = text;
    return { node };
  }

  #memberChanges(view: NodeView): Partial<ClusterStateMessage> {
    const sources = [view.members, view.configuration, view.leader, view.role, view.isRemoved];
    if (sources.every((source, at) => source === this.#sources[at])) return {};
    this.#sources = sources;
    const list = memberEntries(view);
    const before = this.#members;
    this.#members = new Map(list.map((member) => [member.name, member]));
    const members: MemberPart[] = [];
    for (const member of list) {
      const old = before.get(member.name);
      if (old === undefined || !isSameMember(old, member)) members.push(memberPart(member));
    }
    const gone = [...before.keys()].filter((name) => !this.#members.has(name));
    return { ...(members.length > 0 && { members }), ...(gone.length > 0 && { gone }) };
  }

  #mapChange({ shardMap }: NodeView): { readonly map?: MapPart | null } {
    if (shardMap === this.#map) return {};
    this.#map = shardMap;
    return { map: shardMap === undefined ? null : mapPart(shardMap) };
  }
}
