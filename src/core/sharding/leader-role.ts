/**
 * Holds the components that exist only while this node is the leader. Their inputs also arrive while it is not, so the
 * latest value of each is kept for the next term that it wins.
 */
import type { NodeId, Term } from '../../model/ids.ts';
import { Coordinator, type CoordinatorDependencies } from './coordinator/coordinator.ts';
import { type ExitStatus, EXITS_MAX, Grants } from './leases/grants.ts';
import { keyOf } from './leases/holders.ts';
import type { Strain } from './leases/strain.ts';
import type { NodeTraits, ShardingEffect, ShardingInput } from './messages.ts';
import type { OwnerPair } from './rules.ts';

/** The maximum number of dead nodes to remember, which equals the maximum number of lease holders. */
const REPORTED_DEAD_MAX = 5_000;

export interface Leader {
  readonly term: Term;
  readonly grants: Grants;
  readonly coordinator: Coordinator;
}

interface LeaderDependencies extends Omit<CoordinatorDependencies, 'grants'> {
  readonly strain: Strain;
  readonly self: ConstructorParameters<typeof Grants>[1];
  wantsShards(): boolean;
}

export class LeaderRole {
  readonly #deps: LeaderDependencies;
  readonly #reportedDeadAt: Map<NodeId, number> = new Map();
  #current: Leader | undefined;
  #voters: ReadonlySet<NodeId> = new Set();
  #awaited: readonly NodeId[] = [];
  #traits: ReadonlyMap<NodeId, NodeTraits> = new Map();
  #bindsTasks = false;
  /** The processes that have announced their exit, which the leader may have been one of (O-45). */
  readonly #exits: Map<string, { readonly pair: OwnerPair; readonly status: ExitStatus }> = new Map();
  #leaderUntil: number = Number.NEGATIVE_INFINITY;
  #isLogSettled = false;
  #isSuspended = false;
  #isPaused = false;

  constructor(dependencies: LeaderDependencies) {
    this.#deps = dependencies;
  }

  /** Set while this node is the leader. */
  get current(): Leader | undefined {
    return this.#current;
  }

  /** Set once the leader has also applied all entries from earlier terms. */
  get ready(): Leader | undefined {
    return this.#current?.grants.isReady === true ? this.#current : undefined;
  }

  /** The number of nodes whose tags are known. */
  get nodeCount(): number {
    return this.#traits.size;
  }

  /** Returns true if this node has just become a ready leader. */
  onLeadership(input: Extract<ShardingInput, { kind: 'leadership' }>, now: number, effects: ShardingEffect[]): boolean {
    if (!input.isLeader) {
      this.#current = undefined;
      this.#leaderUntil = Number.NEGATIVE_INFINITY;
      return false;
    }
    if (this.#current?.term !== input.term) this.#current = this.#lead(input, now);
    const { grants, coordinator } = this.#current;
    if (!input.isReady || grants.isReady) return false;
    grants.onReady(now, effects);
    coordinator.onReady(now);
    return true;
  }

  onLeaderLease(until: number, now: number, effects: ShardingEffect[]): void {
    this.#leaderUntil = until;
    this.#current?.grants.onLeaderLease(until, now, effects);
  }

  onSuspended(isSuspended: boolean, now: number, effects: ShardingEffect[]): void {
    this.#isSuspended = isSuspended;
    this.#current?.grants.onSuspended(isSuspended, now, effects);
  }

  onVoters(nodes: readonly NodeId[]): void {
    this.#voters = new Set(nodes);
    this.#current?.grants.onVoters(this.#voters);
  }

  onLiveness(node: NodeId, isAlive: boolean, now: number): void {
    this.#reportedDeadAt.delete(node);
    if (!isAlive && this.#reportedDeadAt.size < REPORTED_DEAD_MAX) this.#reportedDeadAt.set(node, now);
    this.#current?.grants.noteChange();
  }

  onPaused(isPaused: boolean): void {
    this.#isPaused = isPaused;
    this.#current?.coordinator.onPaused(isPaused);
  }

  onSettled(isSettled: boolean): void {
    this.#isLogSettled = isSettled;
    this.#current?.coordinator.onSettled(isSettled);
  }

  onAwaited(nodes: readonly NodeId[], now: number): void {
    this.#awaited = nodes;
    this.#current?.coordinator.onAwaited(nodes, now);
  }

  onTraits(traits: ReadonlyMap<NodeId, NodeTraits>, bindsTasks: boolean): void {
    this.#traits = traits;
    this.#bindsTasks = bindsTasks;
    this.#current?.coordinator.onTraits(traits, bindsTasks);
  }

  onExit(pair: OwnerPair, status: ExitStatus): void {
    const key = keyOf(pair);
    if (this.#exits.get(key)?.status === 'ended') return;
    this.#exits.set(key, { pair, status });
    if (this.#exits.size > EXITS_MAX) this.#exits.delete(this.#exits.keys().next().value as string);
    this.#current?.grants.onExit(pair, status);
  }

  #lead(input: Extract<ShardingInput, { kind: 'leadership' }>, now: number): Leader {
    const { term, electedAt, priorLeaseHolder, predecessor } = input;
    const deps = this.#deps;
    deps.strain.onElected(term, predecessor !== undefined, now);
    const grants = new Grants(
      deps,
      deps.self,
      { term, electedAt, priorLeaseHolder, predecessor },
      this.#reportedDeadAt,
    );
    grants.onVoters(this.#voters);
    for (const { pair, status } of this.#exits.values()) grants.onExit(pair, status);
    grants.setWantsShards(deps.wantsShards());
    grants.onLeaderLease(this.#leaderUntil, electedAt, []);
    grants.onSuspended(this.#isSuspended, electedAt, []);
    const { active } = deps.maps;
    if (active !== undefined) grants.onActive(active.version, active.owners);
    const coordinator = new Coordinator({ ...deps, grants }, { term, electedAt });
    coordinator.onSettled(this.#isLogSettled);
    coordinator.onAwaited(this.#awaited, now);
    coordinator.onTraits(this.#traits, this.#bindsTasks);
    coordinator.onPaused(this.#isPaused);
    return { term, grants, coordinator };
  }
}
