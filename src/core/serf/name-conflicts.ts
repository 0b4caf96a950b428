/**
 * Handles two processes that have the same name. The conflict is reported once both are known to be alive, and if the
 * name is this node's, one of the two stops. If the other process is a funknode, the two decide between themselves
 * (`name-claim-exchange.ts`). If it is a plain Serf agent, the members vote (`name-vote.ts`).
 */
import type { MonotonicMs } from '../../base/machine.ts';
import type { Random } from '../../base/random.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import type { SwimEvent, SwimRequest } from '../swim/messages.ts';
import { isFunknode, isSameNode } from './merge-policy.ts';
import type { SerfConfig } from './config.ts';
import { type OwnClaim, NO_CLAIM, type SerfEvent } from './messages.ts';
import { NameClaimExchange, type NameClaimExchangeHost } from './name-claim-exchange.ts';
import { NameVote, type NameVoteHost } from './name-vote.ts';

const FOREIGN_MAX = 64;

type NameEvent = SwimEvent & { readonly kind: 'nameConflict' | 'nameShared' | 'nameTaken' | 'nameFree' };

export interface NameConflictsHost {
  readonly config: SerfConfig;
  /** Returns this node's gossip address. */
  readonly address: () => Endpoint;
  readonly random: Random;
  readonly openQuery: NameVoteHost['openQuery'];
  readonly ownClaim: (() => OwnClaim) | undefined;
  readonly onNameClaim: NameClaimExchangeHost['onNameClaim'];
  request(to: Endpoint, request: SwimRequest): void;
  /** Raises this node's incarnation above the claim's. */
  refuteAbove(incarnation: number): void;
  /** Returns true if a node with these tags belongs to another cluster. */
  readonly isForeign: (meta: Uint8Array, name: string) => boolean;
  notify(event: SerfEvent): void;
}

export class NameConflicts {
  readonly exchange: NameClaimExchange;
  readonly #host: NameConflictsHost;
  /** The processes that claim a member's name. */
  readonly #claimed: ConflictLog = new ConflictLog();
  readonly #reported: ConflictLog = new ConflictLog();
  readonly #vote: NameVote;
  /**
   * The addresses of recently seen processes from other clusters. Their names do not conflict with names in this
   * cluster.
   */
  readonly #foreign: Set<string> = new Set();

  constructor(host: NameConflictsHost) {
    this.#host = host;
    const { name } = host.config.swim;
    const { address } = host;
    const lost = (reason: string): void => host.notify({ kind: 'nameLost', reason, isCopy: false });
    this.#vote = new NameVote({ name, address, openQuery: host.openQuery, lost });
    this.exchange = new NameClaimExchange({
      name,
      random: host.random,
      address,
      ownClaim: host.ownClaim ?? (() => NO_CLAIM),
      onNameClaim: host.onNameClaim,
      request: host.request,
      refuteAbove: host.refuteAbove,
      onMute: (at, now) => this.#beginVote(at, false, now),
      mustResolve: (hasOurData) => hasOurData || host.config.resolvesNameConflicts,
      shared: (theirs, now) => this.#onShared(name, address(), theirs, now),
      lost: (loss) => host.notify({ kind: 'nameLost', ...loss }),
    });
  }

  /** Returns true if the process at `address` claims a member's name. */
  isClaimant(name: string, address: Endpoint): boolean {
    return this.#claimed.has(name, address);
  }

  onEvent(event: NameEvent, now: MonotonicMs): void {
    if (event.kind === 'nameConflict') this.#onConflict(event, now);
    else if (event.kind === 'nameShared') this.#onShared(event.held.name, event.held.address, event.theirs, now);
    else this.#onPinged(event.theirs, event.kind === 'nameTaken', now);
  }

  #onConflict(conflict: SwimEvent & { readonly kind: 'nameConflict' }, now: MonotonicMs): void {
    const { held, theirs, meta, incarnation } = conflict;
    const address = formatEndpoint(theirs);
    this.#foreign.delete(address);
    if (this.#host.isForeign(meta, held.name)) {
      this.#foreign.add(address);
      for (const oldest of this.#foreign) {
        if (this.#foreign.size <= FOREIGN_MAX) break;
        this.#foreign.delete(oldest);
      }
      return;
    }
    this.#claimed.shouldReport(held.name, theirs, now);
    if (held.name !== this.#host.config.swim.name || !isFunknode(meta)) return;
    this.exchange.onClaim({ theirs, incarnation, hasOurData: isSameNode(held.meta, meta) }, now);
  }

  /** Called when both processes respond to pings addressed to the same name. */
  #onShared(name: string, ours: Endpoint, theirs: Endpoint, now: MonotonicMs): void {
    if (this.#foreign.has(formatEndpoint(theirs)) || !this.#reported.shouldReport(name, theirs, now)) return;
    this.#host.notify({ kind: 'nameConflict', name, ours, theirs });
  }

  /**
   * Handles the result of a ping. `isTaken` is true if the process at `theirs` responds to pings addressed to this
   * node's name.
   */
  #onPinged(theirs: Endpoint, isTaken: boolean, now: MonotonicMs): void {
    if (this.#foreign.has(formatEndpoint(theirs))) return;
    if (this.exchange.onPinged(theirs, isTaken, now) || !isTaken) return;
    this.#onShared(this.#host.config.swim.name, this.#host.address(), theirs, now);
    this.#beginVote(theirs, true, now);
  }

  #beginVote(at: Endpoint, isAgent: boolean, now: MonotonicMs): void {
    if (this.#host.config.resolvesNameConflicts) this.#vote.begin({ at, isAgent }, now);
  }
}

const REPEAT_MS = 30_000;
/**
 * The maximum number of conflicts to remember, which limits the memory that forged conflicts can use. Beyond this, the
 * oldest is dropped.
 */
const CONFLICTS_MAX = 64;

/**
 * Remembers recently reported name conflicts. Two processes with the same name keep gossiping, and must not trigger a
 * report for every message.
 */
class ConflictLog {
  readonly #reportedAt: Map<string, MonotonicMs> = new Map();

  /** Returns true if a process at `theirs` has recently claimed `name`. */
  has(name: string, theirs: Endpoint): boolean {
    return this.#reportedAt.has(`${name} ${formatEndpoint(theirs)}`);
  }

  /** Returns true if this conflict has not been reported within `REPEAT_MS`, and then marks it as reported. */
  shouldReport(name: string, theirs: Endpoint, now: MonotonicMs): boolean {
    const key = `${name} ${formatEndpoint(theirs)}`;
    const reportedAt = this.#reportedAt.get(key);
    if (reportedAt !== undefined && now - reportedAt < REPEAT_MS) return false;
    this.#reportedAt.delete(key);
    this.#reportedAt.set(key, now);
    if (this.#reportedAt.size > CONFLICTS_MAX) {
      const oldest = this.#reportedAt.keys().next();
      if (!oldest.done) this.#reportedAt.delete(oldest.value);
    }
    return true;
  }
}
