/**
 * A simulated standalone etcd with no members of its own. It implements the features that nodes use: keys with
 * revisions, leases on its own clock, transactions and watches. Requests and responses have latency. During fault
 * injection, they can also be lost, watches break, old revisions are compacted, and etcd becomes temporarily
 * unavailable to one node or to all.
 */
import { equalBytes } from '../../../src/base/bytes.ts';
import { decodeIndex } from '../../../src/core/etcd-backend/key-layout.ts';
import type {
  EtcdResponse,
  EtcdEvent,
  EtcdInput,
  EtcdKeyValue,
  EtcdPut,
  EtcdRequest,
  EtcdEffect,
  KeyRange,
} from '../../../src/core/etcd-backend/messages.ts';
import type { Chance } from './chance.ts';
import { Violation } from '../checkers/violation.ts';

/** The request timeout of the real etcd link. */
const ANSWER_MS = 2_000;
/** If an etcd member does not respond within this time, the request is also sent to another member. */
const HEDGE_AFTER_MS = 250;

export interface EtcdClient {
  readonly machine: number;
  readonly isUp: boolean;
  receive(input: { readonly kind: 'etcd'; readonly response: EtcdInput }): void;
}

export interface EtcdHost {
  readonly now: number;
  at(instant: number, act: () => void): void;
  /** Called when etcd becomes unavailable to one machine or to all. */
  onEtcdOutage(machine: number | undefined): void;
}

export interface EtcdFaults {
  /** The fraction of requests and of responses that are lost. */
  readonly loss: number;
  /** The mean time between outages, or Infinity for no outages. */
  readonly outageEveryMs: number;
  readonly outageForMs: number;
}

const NO_ETCD_FAULTS: EtcdFaults = { loss: 0, outageEveryMs: Number.POSITIVE_INFINITY, outageForMs: 0 };

interface Lease {
  readonly ttlMs: number;
  expiresAt: number;
}

interface Watch {
  readonly client: EtcdClient;
  readonly watch: number;
  readonly range: KeyRange;
  nextRevision: number;
  /** The arrival time of the last notification. Later notifications cannot arrive before it. */
  arrivesAt: number;
}

interface Revision {
  readonly revision: number;
  readonly events: readonly EtcdEvent[];
}

export class SimulatedEtcd {
  compactsAtRandom = true;
  readonly #host: EtcdHost;
  readonly #chance: Chance;
  readonly #rate: number;
  readonly #meanMs: number;
  readonly #keys: Map<string, EtcdKeyValue> = new Map();
  readonly #leases: Map<number, Lease> = new Map();
  readonly #watches: Set<Watch> = new Set();
  #history: Revision[] = [];
  #revision = 1;
  #compacted = 0;
  #harm: EtcdFaults = NO_ETCD_FAULTS;
  #isAway = false;
  readonly #cutOff: Set<number> = new Set();
  readonly #lateness: Map<number, number> = new Map();

  /** `rate` is the speed of etcd's clock. */
  constructor(host: EtcdHost, chance: Chance, { rate, meanMs }: { rate: number; meanMs: number }) {
    this.#host = host;
    this.#chance = chance;
    this.#rate = rate;
    this.#meanMs = meanMs;
  }

  begin(harm: EtcdFaults): void {
    this.#harm = harm;
    this.#planOutage();
  }

  end(): void {
    this.#harm = NO_ETCD_FAULTS;
    this.#isAway = false;
    this.#cutOff.clear();
    this.#lateness.clear();
  }

  get keyCount(): number {
    return this.#keys.size;
  }

  /** Cuts the connection between etcd and this machine until {@link end} is called. */
  cutOff(machine: number): void {
    this.#cutOff.add(machine);
    this.#breakWatches(({ client }) => client.machine === machine);
  }

  /** Delays the responses to this machine by `lateness`. */
  slowDown(machine: number, lateness: number): void {
    this.#lateness.set(machine, lateness);
  }

  /** Stops responding to all machines until {@link end} is called. */
  stop(): void {
    this.#isAway = true;
    this.#breakWatches(() => true);
  }

  perform(client: EtcdClient, effect: EtcdEffect): void {
    if (effect.kind === 'requestEtcd') this.#onRequest(client, effect.id, effect.request);
    else if (effect.kind === 'unwatchEtcd') this.#drop(client, effect.watch);
    else this.#later(() => this.#onWatch(client, effect));
  }

  #onRequest(client: EtcdClient, id: number, request: EtcdRequest): void {
    let hasResponded = false;
    const answerOnce = (response: EtcdResponse): void => {
      if (!hasResponded) notifyClient(client, { kind: 'etcdResponse', id, response });
      hasResponded = true;
    };
    this.#host.at(this.#host.now + ANSWER_MS, () => answerOnce(FAILED));
    this.#try(client, request, answerOnce);
    if (this.#harm !== NO_ETCD_FAULTS && this.#chance.isHit(0.2))
      this.#later(() => this.#try(client, request, answerOnce), HEDGE_AFTER_MS);
  }

  #try(client: EtcdClient, request: EtcdRequest, onResponse: (response: EtcdResponse) => void): void {
    if (this.#isLost(client)) {
      // A request that timed out may still take effect.
      if (this.#harm !== NO_ETCD_FAULTS && this.#chance.isHit(0.3))
        this.#later(() => void this.#do(request), this.#chance.between(0, 5 * ANSWER_MS));
      return;
    }
    this.#later(() => {
      if (this.#isLost(client)) return;
      const response = this.#do(request);
      if (this.#isLost(client)) return;
      this.#later(() => onResponse(response), this.#lateness.get(client.machine) ?? 0);
    });
  }

  #isLost(client: EtcdClient): boolean {
    return this.#isAway || this.#cutOff.has(client.machine) || this.#chance.isHit(this.#harm.loss);
  }

  #later(act: () => void, lateness = 0): void {
    this.#host.at(this.#host.now + lateness + 0.1 + this.#chance.exponential(this.#meanMs), act);
  }

  #do(request: EtcdRequest): EtcdResponse {
    this.#expire();
    switch (request.kind) {
      case 'grant': {
        // For a repeated grant, the link requests the lease's remaining time instead.
        if (this.#leases.has(request.lease)) return this.#do({ kind: 'keepAlive', lease: request.lease });
        const ttlMs = request.ttlSeconds * 1_000;
        this.#leases.set(request.lease, { ttlMs, expiresAt: this.#clock + ttlMs });
        this.#expireAt(ttlMs);
        return { kind: 'lease', ttlSeconds: request.ttlSeconds };
      }
      case 'keepAlive': {
        const lease = this.#leases.get(request.lease);
        if (lease === undefined) return { kind: 'lease', ttlSeconds: 0 };
        lease.expiresAt = this.#clock + lease.ttlMs;
        this.#expireAt(lease.ttlMs);
        return { kind: 'lease', ttlSeconds: lease.ttlMs / 1_000 };
      }
      case 'revoke':
        this.#end(request.lease);
        return { kind: 'revoked' };
      case 'compact':
        this.#compact(this.#revision - request.revision);
        return { kind: 'compacted' };
      case 'txn': {
        const succeeded = request.guards.every((guard) => {
          const kv = this.#keys.get(guard.key);
          if ('value' in guard) return kv !== undefined && equalBytes(kv.value, guard.value);
          return (kv?.createRevision ?? 0) === guard.createRevision;
        });
        if (succeeded && request.guards.length > 0) this.#mustNotGoBack(request.puts);
        if (succeeded) this.#write(request);
        return { kind: 'txn', succeeded, revision: this.#revision, store: 1 };
      }
      case 'range':
        return this.#range(request);
    }
  }

  #range({ range, limit, revision }: Extract<EtcdRequest, { kind: 'range' }>): EtcdResponse {
    if (revision !== undefined && revision < this.#compacted) return COMPACTED;
    const kvs = [...this.#keysAt(revision ?? this.#revision).values()].filter(({ key }) => isIn(range, key));
    kvs.sort((a, b) => (a.key < b.key ? -1 : 1));
    const answered = kvs.slice(0, limit);
    return {
      kind: 'range',
      kvs: answered,
      more: kvs.length > limit,
      revision: this.#revision,
      store: 1,
    };
  }

  /** Returns the keys at a revision by replaying the history from the last compaction. */
  #keysAt(revision: number): ReadonlyMap<string, EtcdKeyValue> {
    if (revision >= this.#revision) return this.#keys;
    const keys = new Map(this.#base);
    for (const { revision: at, events } of this.#history) {
      if (at > revision) break;
      for (const event of events) {
        if (event.kind === 'put') keys.set(event.kv.key, event.kv);
        else keys.delete(event.key);
      }
    }
    return keys;
  }

  /** The keys as of `#compacted`. */
  #base: ReadonlyMap<string, EtcdKeyValue> = new Map();

  #write({ puts, deletes }: Pick<Extract<EtcdRequest, { kind: 'txn' }>, 'puts' | 'deletes'>): void {
    const revision = this.#revision + 1;
    const events: EtcdEvent[] = [];
    for (const { key, value, lease = 0 } of puts) {
      const createRevision = this.#keys.get(key)?.createRevision ?? revision;
      const kv = { key, value, createRevision, modRevision: revision, lease };
      if (lease !== 0 && !this.#leases.has(lease)) continue;
      this.#mustNotChange(key, value);
      this.#keys.set(key, kv);
      events.push({ kind: 'put', kv });
    }
    for (const range of deletes)
      for (const key of [...this.#keys.keys()].filter((one) => isIn(range, one)).sort()) {
        this.#keys.delete(key);
        events.push({ kind: 'delete', key, modRevision: revision });
      }
    if (events.length === 0) return;
    this.#revision = revision;
    this.#history.push({ revision, events });
    for (const watch of this.#watches) this.#tellNews(watch);
    if (this.compactsAtRandom && this.#chance.isHit(0.01)) this.#compact(5);
  }

  /** Throws if a late or repeated request shortens the log. */
  #mustNotGoBack(puts: readonly EtcdPut[]): void {
    const end = puts.find(({ key }) => key.endsWith('/head/end'));
    const before = end && this.#keys.get(end.key);
    if (before !== undefined && decodeIndex(end?.value ?? before.value) < decodeIndex(before.value))
      throw new Violation('I-5: the end of the log moved backwards');
  }

  /** Throws if an existing log entry is changed. */
  #mustNotChange(key: string, value: Uint8Array): void {
    const before = this.#keys.get(key);
    if (key.includes('/log/') && before !== undefined && !equalBytes(before.value, value))
      throw new Violation(`I-5: ${key} was overwritten with different content`);
  }

  /** Compacts the history. */
  compactNow(): void {
    this.#compact(0);
  }

  #compact(kept: number): void {
    const upTo = Math.max(this.#compacted, this.#revision - kept);
    this.#base = new Map(this.#keysAt(upTo));
    this.#compacted = upTo;
    this.#history = this.#history.filter(({ revision }) => revision > upTo);
  }

  // Leases

  get #clock(): number {
    return this.#host.now * this.#rate;
  }

  #expireAt(ttlMs: number): void {
    this.#host.at(this.#host.now + ttlMs / this.#rate + 0.01, () => this.#expire());
  }

  #expire(): void {
    for (const [id, { expiresAt }] of this.#leases) if (this.#clock >= expiresAt) this.#end(id);
  }

  #end(id: number): void {
    if (!this.#leases.delete(id)) return;
    const held = [...this.#keys.values()].filter(({ lease }) => lease === id);
    if (held.length > 0) this.#write({ puts: [], deletes: held.map(({ key }) => ({ from: key, to: `${key}\0` })) });
  }

  // Watches

  #onWatch(client: EtcdClient, { watch, range, fromRevision }: Extract<EtcdEffect, { kind: 'watchEtcd' }>): void {
    const isCompacted = fromRevision <= this.#compacted;
    if (this.#isLost(client) || isCompacted) {
      this.#later(() => notifyClient(client, { kind: 'etcdWatchEnded', watch, isCompacted }));
      return;
    }
    const one: Watch = { client, watch, range, nextRevision: fromRevision, arrivesAt: 0 };
    this.#watches.add(one);
    this.#tellNews(one);
  }

  #tellNews(watch: Watch): void {
    const { client, range } = watch;
    if (!client.isUp) {
      this.#watches.delete(watch);
      return;
    }
    if (this.#isLost(client)) {
      this.#breakWatches((other) => other === watch);
      return;
    }
    const news = this.#history.filter(({ revision }) => revision >= watch.nextRevision);
    watch.nextRevision = this.#revision + 1;
    const events = news.flatMap((one) => one.events.filter((event) => isIn(range, keyOf(event))));
    const revision = news.at(-1)?.revision;
    if (revision === undefined || events.length === 0) return;
    this.#arrive(watch, { kind: 'etcdEvents', watch: watch.watch, events, revision });
  }

  #breakWatches(isBroken: (watch: Watch) => boolean): void {
    for (const watch of [...this.#watches].filter(isBroken)) {
      this.#watches.delete(watch);
      // Some watches break without an error.
      if (this.#chance.isHit(0.7))
        this.#arrive(watch, { kind: 'etcdWatchEnded', watch: watch.watch, isCompacted: false });
    }
  }

  #arrive(watch: Watch, told: EtcdInput): void {
    const wanted = this.#host.now + 0.1 + this.#chance.exponential(this.#meanMs);
    watch.arrivesAt = Math.max(watch.arrivesAt + 0.001, wanted);
    this.#host.at(watch.arrivesAt, () => notifyClient(watch.client, told));
  }

  #drop(client: EtcdClient, number: number): void {
    for (const watch of this.#watches)
      if (watch.client === client && watch.watch === number) this.#watches.delete(watch);
  }

  #planOutage(): void {
    const { outageEveryMs, outageForMs } = this.#harm;
    if (outageEveryMs === Number.POSITIVE_INFINITY) return;
    this.#host.at(this.#host.now + this.#chance.exponential(outageEveryMs), () => {
      if (this.#harm === NO_ETCD_FAULTS) return;
      const victim = this.#chance.isHit(0.5) ? undefined : this.#chance.below(8);
      if (victim === undefined) this.#isAway = true;
      else this.#cutOff.add(victim);
      this.#host.onEtcdOutage(victim);
      this.#breakWatches(({ client }) => victim === undefined || client.machine === victim);
      this.#host.at(this.#host.now + this.#chance.exponential(outageForMs), () => {
        if (victim === undefined) this.#isAway = false;
        else this.#cutOff.delete(victim);
      });
      this.#planOutage();
    });
  }
}

const FAILED: EtcdResponse = { kind: 'failed', reason: 'no answer', isRefused: false };
const COMPACTED: EtcdResponse = {
  kind: 'failed',
  reason: 'etcdserver: mvcc: required revision has been compacted',
  isRefused: true,
};

function notifyClient(client: EtcdClient, told: EtcdInput): void {
  client.receive({ kind: 'etcd', response: told });
}

function isIn({ from, to }: KeyRange, key: string): boolean {
  return key >= from && (to === '\0' || key < to);
}

function keyOf(event: EtcdEvent): string {
  return event.kind === 'put' ? event.kv.key : event.key;
}
