/**
 * Resolves a conflict with another funknode that has this node's name. The two processes exchange name claims over TCP, and both apply the same
 * order to them (model/name-claim.ts). Each sends the other the same claim for as long as both run, so that both decide alike.
 *
 *     gossip brings a claim to our name ──► request to its address ──► answer with a claim: one of the two stops
 *                                                  ├─────────────────► refused, or timed out: a former process, gone
 *                                                  └─────────────────► closed without an answer: a ping shows whether it is an older version
 *                                                                      of funknode, or another node
 */
import { assert } from '../../base/assert.ts';
import { DeadlineHeap } from '../../base/deadline-heap.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import { type Random, randomBelow } from '../../base/random.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import { type NameClaim, outranks } from '../../model/name-claim.ts';
import type { OwnClaim } from './messages.ts';
import { CLOSED_UNANSWERED, type SwimRequest } from '../swim/messages.ts';
import { decodeNameClaim, encodeNameClaim, NAME_CLAIM_BYTES_MAX } from '../../wire/serf/name-claim.ts';

/** A claim to our name that came by gossip. */
export interface GossipedClaim {
  readonly theirs: Endpoint;
  readonly incarnation: number;
  /** It has the data id of this node. */
  readonly hasOurData: boolean;
}

export interface NameClaimExchangeHost {
  readonly name: string;
  readonly random: Random;
  address(): Endpoint;
  ownClaim(): OwnClaim;
  request(to: Endpoint, request: SwimRequest): void;
  /** No process is alive behind that claim: raises our incarnation above it. */
  refuteAbove(incarnation: number): void;
  /** A funknode of an older version, which does not know these requests, has our name and other data. */
  onOlder(theirs: Endpoint, now: MonotonicMs): void;
  /** Whether one of the two must stop. False: name conflict resolution is disabled, and both have data of their own. */
  givesWay(hasOurData: boolean): boolean;
  /** Both are alive and go on. */
  shared(theirs: Endpoint, now: MonotonicMs): void;
  /** This process must stop. */
  lost(loss: NameLoss): void;
}

export interface NameLoss {
  readonly reason: string;
  /** One of the two processes runs from a copy of the other's data. */
  readonly isCopy: boolean;
}

interface Claimant extends GossipedClaim {
  readonly key: string;
  /** The claim that we send to it, fixed at the first contact; undefined before, and after its end. */
  ours: NameClaim | undefined;
  /** The `run` of its claim; undefined before its first message. */
  run: string | undefined;
  /** `asking`: a request is open. `mute`: it closed the stream without an answer. `beaten`: decided. */
  state: 'new' | 'asking' | 'mute' | 'beaten' | 'gone';
  incarnation: number;
  hasOurData: boolean;
  /** It answers pings under our name. */
  isNamedSo: boolean;
}

/** Time to connect. A running machine accepts or refuses a connection much faster, however busy the process is. */
const OPEN_MS = 500;
/** How long a peer that closed without an answer has for an ack: two pings. */
const MUTE_MS = 1_500;
/** Time between requests to one address: gossip brings a claim repeatedly, also after its process has ended. */
const ASK_AGAIN_MS = 1_000;
/** Bounds the memory that made-up claims can take. */
const CLAIMANTS_MAX = 16;

export class NameClaimExchange {
  readonly #host: NameClaimExchangeHost;
  readonly #claimants: Map<string, Claimant> = new Map();
  /** When a claimant may get the next request; for a mute one, when it counts as gone. */
  readonly #deadlines: DeadlineHeap<string> = new DeadlineHeap();
  #run: string | undefined;
  #loss: NameLoss | undefined;
  #isLossReported = false;

  constructor(host: NameClaimExchangeHost) {
    this.#host = host;
  }

  /** It is not decided yet whether another live process has our name, or this process must stop. */
  get isInDoubt(): boolean {
    for (const { state } of this.#claimants.values()) if (state === 'asking' || state === 'mute') return true;
    return this.#loss !== undefined;
  }

  /** A claim to our name from another address. */
  onClaim(claim: GossipedClaim, now: MonotonicMs): void {
    const { theirs, incarnation, hasOurData } = claim;
    const claimant = this.#claimantAt(theirs);
    if (claimant === undefined) return;
    claimant.incarnation = Math.max(claimant.incarnation, incarnation);
    claimant.hasOurData = hasOurData;
    // A claim with our data is most likely of our own past, so a node that already takes part refutes it at once. A starting node asks first.
    if (hasOurData && (this.#host.ownClaim().stage > 0 || claimant.state === 'gone'))
      this.#host.refuteAbove(incarnation);
    if (!this.#deadlines.has(claimant.key)) this.#ask(claimant, now);
  }

  /** The result of a ping to `theirs` under our name. False if no funknode is known to claim it there. */
  onPinged(theirs: Endpoint, isNamedSo: boolean, now: MonotonicMs): boolean {
    const claimant = this.#claimants.get(formatEndpoint(theirs));
    if (claimant === undefined) return false;
    claimant.isNamedSo = isNamedSo;
    if (claimant.state === 'mute' && isNamedSo) this.#onOlder(claimant, now);
    else if (claimant.state === 'mute') this.#onGone(claimant);
    return true;
  }

  /** The answer to the name claim of another process; undefined if the message is not a name claim. */
  answer(bytes: Uint8Array, now: MonotonicMs): Uint8Array | undefined {
    const message = decodeNameClaim(bytes);
    if (message?.kind !== 'nameClaim') return undefined;
    const { claim, to } = message;
    const claimant = this.#isRival(claim) ? this.#claimantAt(claim.address) : undefined;
    if (claimant === undefined)
      return encodeNameClaim({ kind: 'nameClaimAnswer', claim: this.#ownClaim(), to: claim.run });
    this.#meet(claimant, claim.run);
    claimant.hasOurData = claim.dataId === this.#host.ownClaim().dataId;
    const ours = this.#oursTo(claimant);
    // The claim may be addressed to an earlier process of this node: then it decides nothing.
    if (to === '' || to === this.#ownRun) this.#judge(claimant, claim, now);
    return encodeNameClaim({ kind: 'nameClaimAnswer', claim: ours, to: claim.run });
  }

  /** At the end of every turn: reports a loss, after the last answers have been handed over. */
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

  get #ownRun(): string {
    // Drawn when it is first needed: that is rare.
    this.#run ??= randomBelow(this.#host.random, Number.MAX_SAFE_INTEGER).toString(16).padStart(14, '0');
    return this.#run;
  }

  #ownClaim(): NameClaim {
    return { node: this.#host.name, run: this.#ownRun, address: this.#host.address(), ...this.#host.ownClaim() };
  }

  /** It has our name in our cluster. The address of a process that has ended may belong to another cluster by now, whose nodes have names of their own. */
  #isRival({ node, clusterName, run }: NameClaim): boolean {
    return node === this.#host.name && clusterName === this.#host.ownClaim().clusterName && run !== this.#ownRun;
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
    const claimant: Claimant = { ...claim, key, ours: undefined, run: undefined, state: 'new', isNamedSo: false };
    this.#claimants.set(key, claimant);
    return claimant;
  }

  #oursTo(claimant: Claimant): NameClaim {
    claimant.ours ??= this.#ownClaim();
    return claimant.ours;
  }

  /** Remembers the run of its process. True if that is another one than before: the exchange begins anew. */
  #meet(claimant: Claimant, run: string): boolean {
    const isAnother = claimant.run !== undefined && claimant.run !== run;
    if (isAnother) claimant.ours = undefined;
    claimant.run = run;
    return isAnother;
  }

  #ask(claimant: Claimant, now: MonotonicMs): void {
    claimant.state = 'asking';
    this.#deadlines.set(claimant.key, now + ASK_AGAIN_MS);
    this.#host.request(claimant.theirs, {
      bytes: encodeNameClaim({ kind: 'nameClaim', claim: this.#oursTo(claimant), to: claimant.run ?? '' }),
      deadline: now + OPEN_MS,
      isPatient: true,
      answerBytesMax: NAME_CLAIM_BYTES_MAX,
      client: {
        onAnswer: (bytes, at) => this.#onAnswer(claimant, bytes, at),
        onFailed: (reason, at) => this.#onFailed(claimant, reason, at),
      },
    });
  }

  #onAnswer(claimant: Claimant, bytes: Uint8Array, now: MonotonicMs): void {
    if (claimant.state !== 'asking') return;
    const message = decodeNameClaim(bytes);
    if (message?.kind !== 'nameClaimAnswer') return this.#onFailed(claimant, CLOSED_UNANSWERED, now);
    const { claim } = message;
    // Another node has the address, or it is our own.
    if (!this.#isRival(claim)) return this.#onGone(claimant);
    claimant.hasOurData = claim.dataId === this.#host.ownClaim().dataId;
    if (this.#meet(claimant, claim.run)) this.#ask(claimant, now);
    else this.#judge(claimant, claim, now);
  }

  #onFailed(claimant: Claimant, reason: string, now: MonotonicMs): void {
    if (claimant.state !== 'asking') return;
    if (reason !== CLOSED_UNANSWERED) return this.#onGone(claimant);
    claimant.state = 'mute';
    this.#deadlines.set(claimant.key, now + MUTE_MS);
    if (claimant.isNamedSo) this.#onOlder(claimant, now);
  }

  #judge(claimant: Claimant, theirs: NameClaim, now: MonotonicMs): void {
    const ours = this.#oursTo(claimant);
    claimant.state = 'beaten';
    if (!this.#host.givesWay(claimant.hasOurData)) return this.#host.shared(claimant.theirs, now);
    if (!outranks(theirs, ours)) return;
    const why = theirs.stage > ours.stage ? 'was there first' : 'has the newer data or the lower address';
    this.#lose(claimant, why);
  }

  #onOlder(claimant: Claimant, now: MonotonicMs): void {
    claimant.state = 'beaten';
    if (claimant.hasOurData) this.#lose(claimant, 'runs an older version, which never yields');
    else this.#host.onOlder(claimant.theirs, now);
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
