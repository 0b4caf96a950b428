/**
 * Clients that use every feature of the key-value store on a few shared keys: ranges, deletes, transactions with
 * revision conditions, previous values and stale reads. kv-record.ts compares their results with the log.
 */
import { fromUtf8, utf8 } from '../../../src/base/bytes.ts';
import type { ClusterId } from '../../../src/model/ids.ts';
import type { KeyValue, KvCompare, KvMutation, KvOperation, KvRequest, KvResult } from '../../../src/model/kv/kv.ts';
import type { RangeQuery } from '../../../src/model/kv/kv.ts';
import { Chance } from '../world/chance.ts';
import { askAnyNode } from './kv-calls.ts';
import type { KvRecord, OpenKv } from './kv-record.ts';
import type { Simulation } from '../world/simulation.ts';
import type { StoreResponse } from '../../../src/model/kv/store-request.ts';
import type { KvDone } from '../../../src/api/kv/kv-errors.ts';
import { isStateRefusal } from '../../../src/wire/kv/reply.ts';

const THINK_MS = 150;
const CALL_TIMEOUT_MS = 5_000;
const KEYS = 5;
const FIRST_NUMBER = 1_000;
const NOWHERE: Uint8Array = new Uint8Array();

interface RandomClient {
  readonly number: number;
  session: number | undefined;
  seq: number;
}

export class RandomKvClients {
  readonly #simulation: Simulation;
  readonly #record: KvRecord;
  readonly #chance: Chance;
  readonly #clusterId: ClusterId | undefined;
  /** The last state of each key that any client saw, which lets some conditions succeed. */
  readonly #seen: Map<string, KeyValue> = new Map();
  #lastValue = 0;
  #isOver = false;

  constructor(simulation: Simulation, record: KvRecord, clusterId: ClusterId | undefined) {
    this.#simulation = simulation;
    this.#record = record;
    this.#clusterId = clusterId;
    // Do not rename this stream. Its name affects the random values, and recorded schedules depend on them.
    this.#chance = new Chance(simulation.options.seed, 'wanderers');
    const count = 1 + this.#chance.below(2);
    for (let i = 0; i < count; i++) this.#think({ number: FIRST_NUMBER + i, session: undefined, seq: 1 });
  }

  end(): void {
    this.#isOver = true;
  }

  #think(wanderer: RandomClient): void {
    this.#later(this.#chance.exponential(THINK_MS), () => {
      if (this.#isOver) return;
      const again = (): void => this.#think(wanderer);
      if (wanderer.session === undefined) return this.#openSession(wanderer, again);
      const request = this.#requestOf(wanderer);
      const open = this.#record.called(wanderer.number, request);
      this.#try(wanderer, { open, until: this.#simulation.now + CALL_TIMEOUT_MS, isUncertain: false }, again);
    });
  }

  #openSession(wanderer: RandomClient, then: () => void): void {
    this.#ask({ kind: 'openSession' }, (answer) => {
      const result = answer?.kind === 'done' ? answer.result : undefined;
      if (result?.kind === 'session') wanderer.session = result.session;
      then();
    });
  }

  #try(
    wanderer: RandomClient,
    {
      open,
      until,
      isUncertain,
    }: { readonly open: OpenKv<KvRequest>; readonly until: number; readonly isUncertain: boolean },
    then: () => void,
  ): void {
    this.#ask(open.request, (answer) => {
      if (answer?.kind === 'done') {
        const done = answer as KvDone;
        this.#note(done.result);
        return this.#close(wanderer, open, done, then);
      }
      const isUnknown = isUncertain || answer?.kind !== 'refused';
      if (answer?.kind === 'refused' && isStateRefusal(answer.code)) wanderer.session = undefined;
      else if (this.#simulation.now < until) {
        const next = { open, until, isUncertain: isUnknown };
        return this.#later(this.#chance.between(1, 60), () => this.#try(wanderer, next, then));
      }
      this.#close(wanderer, open, isUnknown ? undefined : 'none', then);
    });
  }

  #close(wanderer: RandomClient, open: OpenKv, reply: Parameters<KvRecord['ended']>[1], then: () => void): void {
    this.#record.ended(open, reply);
    if (open.request.kind === 'mutate') wanderer.seq += 1;
    then();
  }

  #note(result: KvResult): void {
    if (result.kind === 'range') for (const kv of result.kvs) this.#seen.set(fromUtf8(kv.key), kv);
    if (result.kind === 'txn') for (const each of result.results) this.#note(each);
  }

  #requestOf({ session, seq }: RandomClient): KvRequest {
    if (this.#chance.isHit(0.35))
      return { kind: 'read', query: this.#query(), consistency: this.#chance.isHit(0.3) ? 'stale' : 'linearizable' };
    const mark = session === undefined ? undefined : { session, seq, ackedBelow: seq };
    return { kind: 'mutate', mutation: this.#mutation(), session: mark };
  }

  #mutation(): KvMutation {
    if (this.#chance.isHit(0.3)) return this.#put(this.#key());
    if (this.#chance.isHit(0.25)) return this.#delete();
    const keys = this.#chance.shuffled(Array.from({ length: KEYS }, (_, i) => `m${i}`));
    const compares = keys.slice(0, 1 + this.#chance.below(2)).map((key) => this.#compare(key));
    const puts = keys.slice(1, 2 + this.#chance.below(2)).map((key) => this.#put(key));
    const range = (): KvOperation => ({ kind: 'range', ...this.#query() });
    return { kind: 'txn', compares, success: [range(), ...puts, range()], failure: [range()] };
  }

  #compare(key: string): KvCompare {
    const seen = this.#seen.get(key);
    const relation = this.#chance.pick(['equal', 'equal', 'notEqual', 'less', 'greater'] as const) ?? 'equal';
    const target = this.#chance.pick(['version', 'createRevision', 'modRevision', 'value'] as const) ?? 'version';
    if (target === 'value') return { key: utf8(key), relation, target, operand: seen?.value ?? utf8('0') };
    return { key: utf8(key), relation, target, operand: seen?.[target] ?? 0 };
  }

  #put(key: string): Extract<KvOperation, { kind: 'put' }> {
    this.#lastValue += 1;
    return { kind: 'put', key: utf8(key), value: utf8(`w${this.#lastValue}`), prevKv: this.#chance.isHit(0.5) };
  }

  #delete(): Extract<KvOperation, { kind: 'delete' }> {
    return { kind: 'delete', ...this.#range(), prevKv: this.#chance.isHit(0.5) };
  }

  #query(): RangeQuery {
    const limit = this.#chance.isHit(0.2) ? 1 + this.#chance.below(2) : 0;
    return { ...this.#range(), limit, keysOnly: this.#chance.isHit(0.1), countOnly: this.#chance.isHit(0.1) };
  }

  #range(): { readonly key: Uint8Array; readonly rangeEnd: Uint8Array } {
    if (this.#chance.isHit(0.6)) return { key: utf8(this.#key()), rangeEnd: NOWHERE };
    return { key: utf8(this.#key()), rangeEnd: this.#chance.isHit(0.1) ? Uint8Array.of(0) : utf8(`m${KEYS - 1}`) };
  }

  #key(): string {
    return `m${this.#chance.below(KEYS)}`;
  }

  #ask(request: KvRequest, heard: (answer: StoreResponse | undefined) => void): void {
    askAnyNode(this.#simulation, { chance: this.#chance, clusterId: this.#clusterId }, request, heard);
  }

  #later(delayMs: number, act: () => void): void {
    this.#simulation.at(this.#simulation.now + delayMs, act);
  }
}
