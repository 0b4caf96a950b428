/**
 * Clients of the etcd API that use nested transactions, reads at old revisions, compactions, and leases that they hold
 * for a while. Their key results are checked against the log (history/witness.ts). The clients check their own leases:
 * none may expire early, and none may remain at the end.
 */
import { EMPTY_BYTES, utf8 } from '../../../src/base/bytes.ts';
import type { ClusterId } from '../../../src/model/ids.ts';
import type { KvReply, KvResult, LeaseId, StoreOperation } from '../../../src/model/kv/kv.ts';
import type { StoreResponse, StoreRequest, StoreResult } from '../../../src/model/kv/store-request.ts';
import { Chance } from '../world/chance.ts';
import { askAnyNode } from './kv-calls.ts';
import type { KvRecord } from './kv-record.ts';
import type { Simulation } from '../world/simulation.ts';
import { Violation } from '../checkers/violation.ts';

const THINK_MS = 400;
const KEYS = 4;
const FIRST_NUMBER = 2_000;
/** The fraction of a TTL that is guaranteed, because a node's clock can run 2% faster than the holder's. */
const CERTAIN_PART = 0.95;

interface Holding {
  readonly id: LeaseId;
  readonly ttlMs: number;
  renewalsLeft: number;
  /** The earliest time at which the lease can expire. */
  safeUntil: number;
}

export class StoreClients {
  readonly #simulation: Simulation;
  readonly #record: KvRecord;
  readonly #chance: Chance;
  readonly #clusterId: ClusterId | undefined;
  /** The highest revision that any client has received. */
  #revision = 1;
  #lastValue = 0;
  #isOver = false;
  renewals = 0;

  constructor(simulation: Simulation, record: KvRecord, clusterId: ClusterId | undefined) {
    this.#simulation = simulation;
    this.#record = record;
    this.#clusterId = clusterId;
    this.#chance = new Chance(simulation.options.seed, 'clients of etcd');
    this.#think(FIRST_NUMBER);
    this.#takeLease();
  }

  end(): void {
    this.#isOver = true;
  }

  /** Calls `then` once all leases have expired, after the clients have stopped renewing them. */
  whenNoLeaseIsLeft(then: () => void): void {
    this.#ask({ kind: 'listLeases' }, (answer) => {
      const result = resultIn(answer);
      if (result?.kind === 'leases' && result.ids.length === 0) then();
      else this.#later(200, () => this.whenNoLeaseIsLeft(then));
    });
  }

  #think(client: number): void {
    this.#later(this.#chance.exponential(THINK_MS), () => {
      if (this.#isOver) return;
      if (this.#chance.isHit(0.05)) {
        const revision = Math.max(1, this.#revision - this.#chance.below(20));
        return this.#ask({ kind: 'compact', revision }, () => this.#think(client));
      }
      const isRead = this.#chance.isHit(0.4);
      const operation = isRead ? this.#range(this.#chance.below(15)) : this.#transaction(2);
      const consistency = isRead && this.#chance.isHit(0.3) ? 'stale' : 'linearizable';
      const open = this.#record.called(client, { kind: 'store', operation, consistency });
      this.#ask(open.request, (answer) => {
        this.#record.ended(open, replyIn(answer));
        this.#think(client);
      });
    });
  }

  /** Generates a transaction with a unique value that identifies it in the log. */
  #transaction(depth: number): StoreOperation {
    const inner = (): StoreOperation[] => (depth > 0 && this.#chance.isHit(0.5) ? [this.#transaction(depth - 1)] : []);
    const key = this.#key();
    const others = Array.from({ length: KEYS }, (_, i) => `s${i}`).filter((name) => name !== key);
    const compare = {
      key: utf8(this.#key()),
      rangeEnd: this.#chance.isHit(0.3) ? utf8(`s${KEYS}`) : EMPTY_BYTES,
      target: 'modRevision',
      relation: this.#chance.pick(['less', 'greater'] as const) ?? 'less',
      operand: Math.max(0, this.#revision - this.#chance.below(10)),
    } as const;
    const isDeletion = depth === 0 && this.#chance.isHit(0.5);
    const other = { key: utf8(this.#chance.pick(others) ?? ''), rangeEnd: EMPTY_BYTES, prevKv: true };
    return {
      kind: 'txn',
      compares: [compare],
      success: [this.#put(`${key}/${depth}`), this.#range(0), ...inner()],
      failure: [this.#put(`${key}/${depth}`), ...(isDeletion ? [{ kind: 'delete', ...other } as const] : inner())],
    };
  }

  #put(key: string): StoreOperation {
    this.#lastValue += 1;
    return { kind: 'put', key: utf8(key), value: utf8(`e${this.#lastValue}`), prevKv: this.#chance.isHit(0.5) };
  }

  /** Generates a range read from `back` revisions ago, or at the current revision if `back` is 0. */
  #range(back: number): Extract<StoreOperation, { kind: 'range' }> {
    const revision = back === 0 ? 0 : Math.max(0, this.#revision - back);
    const range = { key: utf8(this.#key()), rangeEnd: utf8(`s${KEYS}`) };
    return { kind: 'range', ...range, limit: this.#chance.below(3), keysOnly: false, countOnly: false, revision };
  }

  #key(): string {
    return `s${this.#chance.below(KEYS)}`;
  }

  #takeLease(): void {
    if (this.#isOver) return;
    const ttlSeconds = 2 + this.#chance.below(3);
    const askedAt = this.#simulation.now;
    this.#ask({ kind: 'grantLease', id: '0', ttlSeconds }, (answer) => {
      const lease = resultIn(answer);
      // If the grant's response was lost, no client knows about the lease, and it expires on its own.
      if (lease?.kind !== 'lease') return this.#later(500, () => this.#takeLease());
      const ttlMs = lease.ttlSeconds * 1_000;
      const renewalsLeft = this.#chance.below(15);
      this.#hold({ id: lease.id, ttlMs, renewalsLeft, safeUntil: askedAt + CERTAIN_PART * ttlMs });
    });
  }

  #hold(holding: Holding): void {
    const { id, ttlMs } = holding;
    this.#later(ttlMs / 3, () => {
      if (this.#isOver || holding.renewalsLeft === 0) {
        if (this.#chance.isHit(0.3)) this.#ask({ kind: 'revokeLease', id }, () => undefined);
        return this.#takeLease();
      }
      holding.renewalsLeft -= 1;
      const askedAt = this.#simulation.now;
      this.#ask({ kind: 'renewLease', id }, (answer) => {
        const lease = resultIn(answer);
        const { now } = this.#simulation;
        if (lease?.kind === 'lease' && lease.remainingSeconds < 0) {
          if (now < holding.safeUntil)
            throw new Violation(
              `LEASE: ${id} expired at ${now} or earlier, but was renewed until ${holding.safeUntil}`,
            );
          return this.#takeLease();
        }
        if (lease?.kind === 'lease') {
          this.renewals += 1;
          holding.safeUntil = Math.max(holding.safeUntil, askedAt + CERTAIN_PART * ttlMs);
        }
        this.#hold(holding);
      });
    });
  }

  #ask(request: StoreRequest, heard: (answer: StoreResponse | undefined) => void): void {
    askAnyNode(this.#simulation, { chance: this.#chance, clusterId: this.#clusterId }, request, (answer) => {
      if (answer?.kind === 'done') this.#revision = Math.max(this.#revision, answer.revision);
      heard(answer);
    });
  }

  #later(delayMs: number, act: () => void): void {
    this.#simulation.at(this.#simulation.now + delayMs, act);
  }
}

function resultIn(answer: StoreResponse | undefined): StoreResult | undefined {
  return answer?.kind === 'done' ? answer.result : undefined;
}

/** Returns the reply, `none` if the request definitely had no effect, or undefined if the outcome is unknown. */
function replyIn(answer: StoreResponse | undefined): KvReply | 'none' | undefined {
  if (answer === undefined || answer.kind === 'unknown') return undefined;
  if (answer.kind === 'refused') return 'none';
  return { kind: 'done', revision: answer.revision, result: answer.result as KvResult };
}
