/**
 * Resolves a conflict with another funknode that has this node's name. The two processes exchange name claims over TCP,
 * and both rank the claims in the same way (model/gossip/name-claim.ts). Each process keeps sending the same claim for
 * as long as both are running, so that they reach the same decision.
 *
 * When gossip delivers a claim to this node's name, the node sends a request to the claimant's address. There are three
 * outcomes:
 *
 * - The response contains a claim, and one of the two processes stops.
 * - The connection is refused or times out, so the claim came from a process that has exited.
 * - The stream is closed without a response. A ping then shows whether a process with this name is there or a
 *   different node.
 */
import { assert } from '../../base/assert.ts';
import { DeadlineHeap } from '../../base/deadline-heap.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import { type Random, randomBelow } from '../../base/random.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import { type NameClaim, outranks } from '../../model/gossip/name-claim.ts';
import type { OwnClaim } from './messages.ts';
import { CLOSED_WITHOUT_RESPONSE, type SwimRequest } from '../swim/messages.ts';
import { decodeNameClaim, encodeNameClaim, NAME_CLAIM_BYTES_MAX } from '../../wire/serf/name-claim.ts';

/** A claim to this node's name that was received through gossip. */
export interface GossipedClaim {
  readonly theirs: Endpoint;
  readonly incarnation: number;
  /** Whether the claimant has this node's data ID. */
  readonly hasOurData: boolean;
}

export interface NameClaimExchangeHost {
  readonly name: string;
  readonly random: Random;
  address(): Endpoint;
  ownClaim(): OwnClaim;
  /** Returns false if the claimant belongs to another cluster with the same name. */
  onNameClaim(claim: NameClaim): boolean;
  request(to: Endpoint, request: SwimRequest): void;
  /** Raises this node's incarnation above the incarnation of a stale claim. */
  refuteAbove(incarnation: number): void;
  /** Called if the claimant has this node's name but different data, and responds only to pings. */
  onMute(theirs: Endpoint, now: MonotonicMs): void;
  /**
   * Returns true if one of the two processes must stop. It returns false if name conflict resolution is disabled and
   * each has its own data.
   */
  mustResolve(hasOurData: boolean): boolean;
  /** Called if both processes are alive and keep running. */
  shared(theirs: Endpoint, now: MonotonicMs): void;
  /** Called if this process must stop. */
  lost(loss: NameLoss): void;
}

export interface NameLoss {
  readonly reason: string;
  /** Whether one of the two processes runs from a copy of the other's data. */
  readonly isCopy: boolean;
}

interface Claimant extends GossipedClaim {
  readonly key: string;
  /**
   * The claim that this node sends to the claimant, which is fixed at first contact. It is undefined before that, and
   * after the claimant has exited.
   */
  ours: NameClaim | undefined;
  /**
   * The `run` from the claimant's claim, which identifies its process. It is undefined until the first message arrives.
   */
  run: string | undefined;
  /**
   * The state of the exchange. `requesting` means that a request is pending, `mute` that the claimant has closed the stream
   * without responding, and `beaten` that the conflict has been decided.
   */
  state: 'new' | 'requesting' | 'mute' | 'beaten' | 'gone';
  incarnation: number;
  hasOurData: boolean;
  /** Whether the claimant responds to pings addressed to this node's name. */
  respondsToOurName: boolean;
}

/**
 * The connection timeout. A machine that is up accepts or refuses a connection much faster than this, no matter how
 * busy the process is.
 */
const CONNECT_TIMEOUT_MS = 500;
/**
 * How long to wait for a ping ack from a peer that closed the stream without responding. This is enough for two pings.
 */
const MUTE_MS = 1_500;
/**
 * The minimum interval between requests to one address. Gossip delivers a claim repeatedly, even after its process has
 * exited.
 */
const REQUEST_INTERVAL_MS = 1_000;
/** The maximum number of claimants to track, which limits the memory that forged claims can use. */
const CLAIMANTS_MAX = 16;

export class NameClaimExchange {
  readonly #host: NameClaimExchangeHost;
  readonly #claimants: Map<string, Claimant> = new Map();
  /**
   * For each claimant, the earliest time for the next request. For a claimant in the `mute` state, it is instead the
   * time at which the claimant is considered gone.
   */
  readonly #deadlines: DeadlineHeap<string> = new DeadlineHeap();
  #run: string | undefined;
  #loss: NameLoss | undefined;
  #isLossReported = false;

  constructor(host: NameClaimExchangeHost) {
    this.#host = host;
  }

  /** Whether this process must stop, or has yet to determine whether another live process has its name. */
  get isInDoubt(): boolean {
    for (const { state } of this.#claimants.values()) if (state === 'requesting' || state === 'mute') return true;
    return this.#loss !== undefined;
  }

  /** Handles a claim to this node's name from another address. */
  onClaim(claim: GossipedClaim, now: MonotonicMs): void {
    const { theirs, incarnation, hasOurData } = claim;
    const claimant = this.#claimantAt(theirs);
    if (claimant === undefined) return;
    claimant.incarnation = Math.max(claimant.incarnation, incarnation);
    claimant.hasOurData = hasOurData;
    // A claim with this node's data ID is most likely from an earlier run, so a node that is already participating
    // refutes it immediately. A node that is still starting checks with the claimant first.
    if (hasOurData && (this.#host.ownClaim().stage > 0 || claimant.state === 'gone'))
      this.#host.refuteAbove(incarnation);
    if (!this.#deadlines.has(claimant.key)) this.#requestClaim(claimant, now);
  }

  /**
   * Handles the result of pinging `theirs` under this node's name. Returns false if no funknode at that address is
   * known to claim the name.
   */
  onPinged(theirs: Endpoint, respondsToOurName: boolean, now: MonotonicMs): boolean {
    const claimant = this.#claimants.get(formatEndpoint(theirs));
    if (claimant === undefined) return false;
    claimant.respondsToOurName = respondsToOurName;
    if (claimant.state === 'mute' && respondsToOurName) this.#onMute(claimant, now);
    else if (claimant.state === 'mute') this.#onGone(claimant);
    return true;
  }

  /** Returns the response to another process's name claim, or undefined if the message is not a name claim. */
  respond(bytes: Uint8Array, now: MonotonicMs): Uint8Array | undefined {
    const message = decodeNameClaim(bytes);
    if (message?.kind !== 'nameClaim') return undefined;
    const { claim, to } = message;
    const claimant = this.#isRival(claim) ? this.#claimantAt(claim.address) : undefined;
    if (claimant === undefined)
      return encodeNameClaim({ kind: 'nameClaimResponse', claim: this.#ownClaim(), to: claim.run });
    this.#recordRun(claimant, claim.run);
    claimant.hasOurData = claim.dataId === this.#host.ownClaim().dataId;
    const ours = this.#claimSentTo(claimant);
    // Ignore a claim that is addressed to an earlier run of this node when deciding the conflict.
    if (to === '' || to === this.#ownRun()) this.#judge(claimant, claim, now);
    return encodeNameClaim({ kind: 'nameClaimResponse', claim: ours, to: claim.run });
  }

  /** Runs at the end of every turn, so that a loss is reported only after the last responses have been sent. */
  settle(): void {
    const loss = this.#loss;
    if (loss === undefined || this.#isLossReported) return;
    this.#isLossReported = true;
    this.#host.lost(loss);
  }

  tick(now: MonotonicMs): void {
    for (let key = this.#deadlines.popDue(now); key !== undefined; key = this.#deadlines.popDue(now)) {
      const claimant = this.#claimants.get(key);
      if (claimant?.state === 'mute') this.#onGone(claimant);
    }
  }

  nextDeadline(): MonotonicMs {
    return this.#deadlines.next();
  }

  check(): void {
    assert(this.#claimants.size <= CLAIMANTS_MAX, 'the number of claimants must not exceed its limit');
    for (const { key, state } of this.#claimants.values())
      assert(state !== 'mute' || this.#deadlines.has(key), 'a claimant that has not responded must have a deadline');
  }

  #ownRun(): string {
    // Generate the value lazily, because it is rarely needed.
    this.#run ??= randomBelow(this.#host.random, Number.MAX_SAFE_INTEGER).toString(16).padStart(14, '0');
    return this.#run;
  }

  #ownClaim(): NameClaim {
    return { node: this.#host.name, run: this.#ownRun(), address: this.#host.address(), ...this.#host.ownClaim() };
  }

  /**
   * Returns true if the claim is for this node's name in the same cluster. The address of a process that has exited may
   * have been reused by another cluster, which has its own namespace.
   */
  #isRival(claim: NameClaim): boolean {
    const isSameName = claim.node === this.#host.name && claim.clusterName === this.#host.ownClaim().clusterName;
    return isSameName && claim.run !== this.#ownRun() && this.#host.onNameClaim(claim);
  }

  #claimantAt(theirs: Endpoint): Claimant | undefined {
    const key = formatEndpoint(theirs);
    const known = this.#claimants.get(key);
    if (known !== undefined) return known;
    if (this.#claimants.size >= CLAIMANTS_MAX) {
      const settled = [...this.#claimants.values()].find(({ state }) => state === 'gone' || state === 'beaten');
      if (settled === undefined) return undefined;
      this.#claimants.delete(settled.key);
      this.#deadlines.delete(settled.key);
    }
    const claim = { theirs, incarnation: 0, hasOurData: false };
    const claimant: Claimant = {
      ...claim,
      key,
      ours: undefined,
      run: undefined,
      state: 'new',
      respondsToOurName: false,
    };
    this.#claimants.set(key, claimant);
    return claimant;
  }

  #claimSentTo(claimant: Claimant): NameClaim {
    claimant.ours ??= this.#ownClaim();
    return claimant.ours;
  }

  /**
   * Records the run ID of the claimant's process. Returns true if it has changed, in which case the exchange starts
   * over.
   */
  #recordRun(claimant: Claimant, run: string): boolean {
    const isAnother = claimant.run !== undefined && claimant.run !== run;
    if (isAnother) claimant.ours = undefined;
    claimant.run = run;
    return isAnother;
  }

  #requestClaim(claimant: Claimant, now: MonotonicMs): void {
    claimant.state = 'requesting';
    this.#deadlines.set(claimant.key, now + REQUEST_INTERVAL_MS);
    this.#host.request(claimant.theirs, {
      bytes: encodeNameClaim({ kind: 'nameClaim', claim: this.#claimSentTo(claimant), to: claimant.run ?? '' }),
      deadline: now + CONNECT_TIMEOUT_MS,
      renewsDeadline: true,
      responseBytesMax: NAME_CLAIM_BYTES_MAX,
      client: {
        onResponse: (bytes, at) => this.#onResponse(claimant, bytes, at),
        onFailed: (reason, at) => this.#onFailed(claimant, reason, at),
      },
    });
  }

  #onResponse(claimant: Claimant, bytes: Uint8Array, now: MonotonicMs): void {
    if (claimant.state !== 'requesting') return;
    const message = decodeNameClaim(bytes);
    if (message?.kind !== 'nameClaimResponse') return this.#onFailed(claimant, CLOSED_WITHOUT_RESPONSE, now);
    const { claim } = message;
    // The address belongs to a different node, or to this process.
    if (!this.#isRival(claim)) return this.#onGone(claimant);
    claimant.hasOurData = claim.dataId === this.#host.ownClaim().dataId;
    if (this.#recordRun(claimant, claim.run)) this.#requestClaim(claimant, now);
    else this.#judge(claimant, claim, now);
  }

  #onFailed(claimant: Claimant, reason: string, now: MonotonicMs): void {
    if (claimant.state !== 'requesting') return;
    if (reason !== CLOSED_WITHOUT_RESPONSE) return this.#onGone(claimant);
    claimant.state = 'mute';
    this.#deadlines.set(claimant.key, now + MUTE_MS);
    if (claimant.respondsToOurName) this.#onMute(claimant, now);
  }

  #judge(claimant: Claimant, theirs: NameClaim, now: MonotonicMs): void {
    const ours = this.#claimSentTo(claimant);
    claimant.state = 'beaten';
    if (!this.#host.mustResolve(claimant.hasOurData)) return this.#host.shared(claimant.theirs, now);
    if (!outranks(theirs, ours)) return;
    const why = theirs.stage > ours.stage ? 'was there first' : 'has newer data or a lower address';
    this.#lose(claimant, why);
  }

  #onMute(claimant: Claimant, now: MonotonicMs): void {
    claimant.state = 'beaten';
    if (claimant.hasOurData) this.#lose(claimant, 'does not respond to a name claim');
    else this.#host.onMute(claimant.theirs, now);
  }

  #onGone(claimant: Claimant): void {
    claimant.state = 'gone';
    claimant.run = undefined;
    claimant.ours = undefined;
    if (claimant.hasOurData) this.#host.refuteAbove(claimant.incarnation);
  }

  #lose(claimant: Claimant, why: string): void {
    const at = formatEndpoint(claimant.theirs);
    const { name } = this.#host;
    const reason = `another process uses the name ${name} at ${at}, and ${why}`;
    this.#loss ??= { reason, isCopy: claimant.hasOurData };
  }
}
