/**
 * A fake `NodeHandle` with no cluster behind it. Tests set its view, statistics and responses. It never waits and opens
 * no sockets.
 */
import { callListenerSoon } from '../src/api/guarded-calls.ts';
import { Kv } from '../src/core/kv/kv.ts';
import { parseEndpoint, type Endpoint } from '../src/model/endpoint.ts';
import {
  memberId,
  type Boot,
  type ClusterId,
  type LogIndex,
  type NodeId,
  type ShardId,
  type DataId,
  type Term,
} from '../src/model/ids.ts';
import type { KvReply, KvRequest } from '../src/model/kv/kv.ts';
import type { Configuration } from '../src/model/cluster/log.ts';
import type { NodeEvent } from '../src/model/node/node-event.ts';
import type { NodeState } from '../src/model/node/node-state.ts';
import type { NodeStats } from '../src/model/node/node-stats.ts';
import type { MemberView, NodeView } from '../src/model/node/node-view.ts';
import type { RoutingReport } from '../src/model/workloads/routing-report.ts';
import type { ShardLoad } from '../src/model/shards/shard-load.ts';
import type { Ownership, ShardMap } from '../src/model/shards/shard-map.ts';
import { TAG_EP_MANAGEMENT, TAG_EP_RAFT, TAG_EP_SERF, TAG_ROLE, TAG_SERVICE_NAME } from '../src/model/gossip/tags.ts';
import {
  AlreadyMemberError,
  JoinFailedError,
  NotLeaderError,
  RefusedError,
  UnknownNodeError,
} from '../src/api/handle-errors.ts';
import { type CallOptions, type Discovered, NodeHandle } from '../src/api/node-handle.ts';
import type { RequestResult, RequestInput, RequestName } from '../src/api/node-requests.ts';
import { zeroStats } from './fake-node-stats.ts';
import { Ownerships } from '../src/node/ownership/ownerships.ts';
import { type KvDone, storeError } from '../src/api/kv/kv-errors.ts';
import { responseFrom } from '../src/model/kv/store-request.ts';
import type { SubmitOptions } from '../src/api/direct-store.ts';

export interface FakeCall {
  readonly name: RequestName | 'kv' | 'confirmShardMap' | 'released' | 'discovered';
  readonly input: unknown;
}

type Answers = {
  [Name in RequestName]: (
    input: RequestInput<Name>,
    options?: CallOptions,
  ) => RequestResult<Name> | Promise<RequestResult<Name>>;
};

/** Responses that override the fake's defaults. */
export type FakeAnswers = Partial<Answers> & {
  kv?: (input: { readonly request: KvRequest } & SubmitOptions, options?: CallOptions) => KvDone | Promise<KvDone>;
  confirmShardMap?: (node: NodeId, version: number) => { success: boolean; currentIndex: number };
};

export class FakeNodeHandle extends NodeHandle {
  readonly ownerships: Ownerships = new Ownerships();
  readonly calls: FakeCall[] = [];
  readonly reports: RoutingReport[] = [];
  readonly answers: FakeAnswers;
  /** The value that `now()` returns. Tests advance it manually. */
  monotonicMs = 60_000;
  #view: NodeView;
  #stats: NodeStats;
  readonly #listeners = new Set<(event: NodeEvent) => void>();
  #lastEvent: NodeEvent | undefined;
  readonly #kv: Kv = new Kv();
  #lastIndex = 0;

  constructor(view: NodeView, answers: FakeAnswers = {}) {
    super();
    this.#view = view;
    this.#stats = zeroStats();
    this.answers = answers;
  }

  /** The number of listeners, which is 0 once every subscriber has closed. */
  get listenerCount(): number {
    return this.#listeners.size;
  }

  /**
   * Replaces the view with a copy that has the given fields changed. It does not notify listeners (see {@link emit}).
   */
  change(patch: Partial<NodeView>): void {
    this.#view = { ...this.#view, ...patch };
  }

  /** Enters `state` and emits the corresponding event, as a real node does. */
  enter(state: NodeState): void {
    const from = this.#view.state;
    this.change({ state, stateSince: this.monotonicMs });
    this.emit({ kind: 'stateChanged', from, to: state });
  }

  emit(event: NodeEvent): void {
    if (event.kind === 'stopped') this.#lastEvent = event;
    for (const listener of [...this.#listeners]) listener(event);
  }

  setStats(patch: Partial<NodeStats>): void {
    this.#stats = { ...this.#stats, ...patch };
  }

  view(): NodeView {
    return this.#view;
  }

  stats(): NodeStats {
    return this.#stats;
  }

  now(): number {
    return this.monotonicMs;
  }

  subscribe(listener: (event: NodeEvent) => void): () => void {
    if (this.#lastEvent !== undefined) return callListenerSoon(listener, this.#lastEvent);
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  owns(shard: ShardId): Ownership | undefined {
    const { shardMap, holdsLease, id, boot } = this.#view;
    if (shardMap === undefined || !holdsLease) return undefined;
    const owner = shardMap.owners[shardMap.ownerOf[shard] ?? -1];
    if (owner === undefined || owner.node !== id || owner.boot !== boot) return undefined;
    return this.ownerships.of(shard, (shardMap.epochs[shard] ?? 0) as LogIndex);
  }

  released(version: number): void {
    this.calls.push({ name: 'released', input: version });
  }

  routed(report: RoutingReport): void {
    this.reports.push(report);
  }

  reportWorkload(): void {}

  isReleaseHookRunning(shard: ShardId): boolean {
    return this.ownerships.isReleaseHookRunning(shard);
  }

  readonly store: NodeHandle['store'] = { submit: () => () => undefined, watch: () => ({ close: () => undefined }) };

  readonly loads: ShardLoad[] = [];

  reportLoad(loads: readonly ShardLoad[]): void {
    this.loads.push(...loads);
  }

  discovered(found: Discovered): void {
    this.calls.push({ name: 'discovered', input: found });
  }

  async ask<Name extends RequestName>(
    name: Name,
    input: RequestInput<Name>,
    options?: CallOptions,
  ): Promise<RequestResult<Name>> {
    this.calls.push({ name, input });
    const answer = (this.answers[name] ?? this.#ownAnswers[name]) as Answers[Name];
    return await answer(input, options);
  }

  /** Serves requests from a private store, as a single-node cluster would. */
  override async sendKv(request: KvRequest, options?: CallOptions & SubmitOptions): Promise<KvDone> {
    const input = { request, leaderWaitMs: options?.leaderWaitMs, delivery: options?.delivery };
    this.calls.push({ name: 'kv', input });
    if (this.answers.kv !== undefined) return await this.answers.kv(input, options);
    this.#lastIndex += 1;
    const replies =
      request.kind === 'read'
        ? [this.#kv.range(request.query)]
        : this.#kv.apply(this.#lastIndex as LogIndex, 1 as Term, { timeMs: this.monotonicMs, items: [request] });
    const response = responseFrom(replies[0] as KvReply);
    if (response.kind !== 'done') throw storeError(response);
    return response as KvDone;
  }

  readonly #ownAnswers: Answers = {
    join: ({ addresses }) => {
      if (addresses.length === 0) throw new JoinFailedError('no address answered');
      return addresses.length;
    },
    gossip: () => ({ kind: 'done' }),
    setTags: ({ tags }) => {
      const members = this.#view.members.map((member) => {
        if (member.name !== this.#view.id) return member;
        const all = [...new Map<string, string | undefined>([...member.tags, ...tags])];
        return { ...member, tags: new Map(all.filter((entry): entry is [string, string] => entry[1] !== undefined)) };
      });
      this.change({ members });
    },
    addNode: ({ node }) => this.#addVoter(node),
    removeNode: ({ node }) => {
      this.#requireLeader();
      const { voters } = this.#view.configuration;
      const held = voters.find((voter) => voter.startsWith(`${node}@`));
      if (held === undefined) throw new UnknownNodeError(node, 'it is no member');
      this.#setVoters(voters.filter((voter) => voter !== held));
    },
    stepDown: () => {
      this.#requireLeader();
      const other = this.#view.members.find((member) => member.raft === 'Voter' && member.name !== this.#view.id);
      if (other === undefined) throw new RefusedError('there is no other voter to lead');
      this.change({ role: 'Follower', leader: other.name as NodeId });
    },
    drain: () => this.enter('Draining'),
    drainToStop: () => this.enter('Draining'),
    undrain: () => this.enter('Operational'),
    stopServing: () => this.enter('Stopping'),
    exit: () => this.enter('Stopping'),
    takePermit: (permit) => {
      this.#requirePermitOf(permit.holder);
      this.#lastIndex += 1;
      this.change({ restartPermit: { ...permit, boot: 0 as Boot, index: this.#lastIndex as LogIndex } });
    },
    releasePermit: ({ holder }) => {
      this.#requirePermitOf(holder);
      this.change({ restartPermit: undefined });
    },
    pause: ({ holder, reason, forMs }) => {
      this.#requireLeader();
      const pause = { holder, reason, endsAt: this.monotonicMs + forMs, voters: 3, index: 1 as LogIndex };
      this.change({ pauses: [...(this.#view.pauses ?? []), pause] });
    },
    setTiming: () => this.#requireLeader(),
    resume: ({ holder }) => {
      this.#requireLeader();
      this.change({ pauses: (this.#view.pauses ?? []).filter((pause) => pause.holder !== holder) });
    },
    planShards: () => {
      throw new NotLeaderError(this.#view.leader);
    },
    configureShards: () => {
      throw new NotLeaderError(this.#view.leader);
    },
    copy: () => {
      throw new RefusedError('this node has no state of a cluster');
    },
  };

  confirmShardMap(node: NodeId, version: number): { readonly success: boolean; readonly currentIndex: number } {
    this.calls.push({ name: 'confirmShardMap', input: { node, version } });
    if (this.answers.confirmShardMap !== undefined) return this.answers.confirmShardMap(node, version);
    const current = this.#view.pendingVersion ?? 0;
    return { success: version === current, currentIndex: current };
  }

  #requireLeader(): void {
    if (this.#view.role !== 'Leader') throw new NotLeaderError(this.#view.leader);
  }

  #requirePermitOf(holder: string): void {
    this.#requireLeader();
    const held = this.#view.restartPermit;
    if (held !== undefined && held.holder !== holder) throw new RefusedError(`${held.holder} has the permit`);
  }

  #addVoter(node: NodeId): void {
    this.#requireLeader();
    const { voters } = this.#view.configuration;
    if (voters.some((voter) => voter.startsWith(`${node}@`))) throw new AlreadyMemberError(node);
    const member = this.#view.members.find((one) => one.name === node);
    if (member === undefined) throw new UnknownNodeError(node, 'it is not a known gossip member');
    if (!member.tags.has(TAG_EP_RAFT)) throw new UnknownNodeError(node, `it has no tag ${TAG_EP_RAFT}`);
    this.#setVoters([...voters, member.memberId ?? fakeMemberId(node)].sort());
  }

  #setVoters(voters: Configuration['voters']): void {
    const names = new Set(voters.map((voter) => voter.slice(0, voter.lastIndexOf('@'))));
    this.change({
      configuration: { ...this.#view.configuration, voters },
      members: this.#view.members.map((member) => ({ ...member, raft: names.has(member.name) ? 'Voter' : '' })),
    });
    this.emit({ kind: 'configurationChanged', voters: [...names] as NodeId[], learners: [] });
  }
}

export function fakeStamp(node: string): DataId {
  const digits = [...node].map((letter) => letter.charCodeAt(0).toString(16)).join('');
  return digits.padEnd(16, '0').slice(0, 16) as DataId;
}

export function fakeMemberId(node: string): ReturnType<typeof memberId> {
  return memberId(node as NodeId, fakeStamp(node));
}

export interface FakeMember {
  readonly name: string;
  readonly raft?: MemberView['raft'];
  readonly status?: MemberView['status'];
  /** The endpoint that is published as `ep.clusterfunk.management`. */
  readonly management?: Endpoint;
  readonly tags?: Readonly<Record<string, string>>;
}

/**
 * Returns a member with the tags that a funknode publishes. `raft` defaults to Voter, and a member with an empty `raft`
 * has no `ep.raft` tag.
 */
export function fakeMember(member: FakeMember, position = 1): MemberView {
  const raft = member.raft ?? 'Voter';
  const tags = new Map<string, string>([
    [TAG_SERVICE_NAME, 'demo'],
    // Use the management host, because other nodes do not call a node whose management endpoint is reachable only from
    // its own machine.
    [TAG_EP_SERF, `${member.management?.host ?? `10.0.0.${position}`}:7946`],
    ...(raft === '' ? [] : [[TAG_EP_RAFT, `10.0.0.${position}:7947`] as const, [TAG_ROLE, 'voter'] as const]),
    ...(member.management === undefined
      ? []
      : [[TAG_EP_MANAGEMENT, `${member.management.host}:${member.management.port}`] as const]),
    ...Object.entries(member.tags ?? {}),
  ]);
  return {
    name: member.name,
    address: { host: `10.0.0.${position}`, port: 7946 },
    status: member.status ?? 'alive',
    tags,
    tagsComplete: true,
    versions: [1, 5, 2, 2, 5, 4],
    raft,
    memberId: raft === '' ? undefined : fakeMemberId(member.name),
    knownSince: 10_000,
    lastHeard: 59_500,
  };
}

/** Returns a map that assigns shards to `owners` round-robin. Every epoch equals `committedAt`. */
export function fakeShardMap(owners: readonly string[], shardCount = 100, version = 40): ShardMap {
  const names = [...owners].sort();
  return {
    version: version as LogIndex,
    committedAt: (version + 1) as LogIndex,
    shardCount,
    shardHash: 'crc64',
    owners: names.map((node, position) => ({ node: node as NodeId, boot: fakeBoot(node), workerId: position + 2 })),
    ownerOf: Uint16Array.from({ length: shardCount }, (_, shard) => shard % names.length),
    epochs: new Float64Array(shardCount).fill(version + 1),
  };
}

export function fakeBoot(node: string): Boot {
  return [...node].reduce((sum, letter) => sum * 31 + letter.charCodeAt(0), 7) as Boot;
}

export interface FakeViewOptions {
  readonly id: string;
  /** The leader's ID. If it is omitted, there is no leader. */
  readonly leader?: string;
  readonly members?: readonly FakeMember[];
  readonly state?: NodeState;
  readonly shardCount?: number;
}

/**
 * Returns the view of an Operational node in the cluster `demo`. The node is the leader if `leader` names it. The
 * members default to n1, n2 and n3.
 */
export function fakeView(options: FakeViewOptions): NodeView {
  const given = options.members ?? ['n1', 'n2', 'n3'].map((name) => ({ name }));
  const members = given
    .map((member, position) => fakeMember(member, position + 1))
    .sort((a, b) => (a.name < b.name ? -1 : 1));
  const voters = members.filter((member) => member.raft === 'Voter').map((member) => fakeMemberId(member.name));
  const learners = members.filter((member) => member.raft === 'Staging').map((member) => fakeMemberId(member.name));
  const owners = members.filter((member) => member.raft === 'Voter').map((member) => member.name);
  const own = members.find((member) => member.name === options.id);
  const endpoints = new Map<string, Endpoint>();
  for (const [name, value] of own?.tags ?? []) {
    const endpoint = name.startsWith('ep.') ? parseEndpoint(value) : undefined;
    if (endpoint !== undefined) endpoints.set(name, endpoint);
  }
  return {
    id: options.id as NodeId,
    stamp: fakeStamp(options.id),
    boot: fakeBoot(options.id),
    kind: 'voter',
    clusterName: 'demo',
    clusterId: 'AAAAAAAAAAAAAAAAAAAAAA' as ClusterId,
    clusterCreatedMs: 1_700_000_000_000,
    state: options.state ?? 'Operational',
    stateSince: 50_000,
    role: options.leader === options.id ? 'Leader' : 'Follower',
    term: 3 as Term,
    leader: options.leader as NodeId | undefined,
    members,
    configuration: { voters, votersOutgoing: [], learners, learnersNext: [], autoLeave: false },
    commitIndex: 42 as LogIndex,
    appliedIndex: 42 as LogIndex,
    shardMap: owners.length === 0 ? undefined : fakeShardMap(owners, options.shardCount ?? 100),
    pendingVersion: undefined,
    restartPermit: undefined,
    holdsLease: true,
    waiting: undefined,
    room: 'enough',
    ailment: undefined,
    endpoints,
  };
}
