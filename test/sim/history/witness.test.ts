/**
 * Tests the witness checker with logs and replies whose verdict is known, with random histories that have one reply
 * altered, and against the linearizability search.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { fromUtf8, utf8 } from '../../../src/base/bytes.ts';
import { Kv } from '../../../src/core/kv/kv.ts';
import type { LogIndex, Term } from '../../../src/model/ids.ts';
import type { KvMutation, KvReply, KvRequest, KvResult, RangeQuery } from '../../../src/model/kv/kv.ts';
import type { KvItem } from '../../../src/wire/kv/batch.ts';
import { Chance } from '../world/chance.ts';
import { checkLinearizable } from './linearizability.ts';
import { EMPTY_REGISTER, REGISTER, type RegisterOperation } from './register.ts';
import { type RecordedKvCall, judgeByLog, type KvEntry } from './witness.ts';

type Mutate = Extract<KvRequest, { kind: 'mutate' }>;
const NOWHERE = new Uint8Array();
const NEVER = Number.POSITIVE_INFINITY;

const put = (key: string, value: string): KvMutation => ({
  kind: 'put',
  key: utf8(key),
  value: utf8(value),
  prevKv: true,
});
const remove = (key: string): KvMutation => ({ kind: 'delete', key: utf8(key), rangeEnd: NOWHERE, prevKv: true });
const query = (key: string, rangeEnd = ''): RangeQuery => ({
  key: utf8(key),
  rangeEnd: utf8(rangeEnd),
  limit: 0,
  keysOnly: false,
  countOnly: false,
});

/**
 * Builds a history by running the production state machine, which produces the log and the replies. Time advances with
 * every call and return.
 */
class Story {
  readonly log: KvEntry[] = [];
  readonly asked: RecordedKvCall[] = [];
  readonly #kv = new Kv();
  readonly #sessions: number[];
  readonly #seqs: number[];
  #clock = 0;

  constructor(clients = 2) {
    this.#sessions = Array.from({ length: clients }, () => {
      const [reply] = this.#apply({ kind: 'openSession' });
      assert(reply?.kind === 'done' && reply.result.kind === 'session');
      return reply.result.session;
    });
    this.#seqs = this.#sessions.map(() => 0);
  }

  /** Starts a call. */
  ask(
    client: number,
    mutation: KvMutation,
  ): { readonly client: number; readonly request: Mutate; readonly call: number } {
    const seq = (this.#seqs[client] as number) + 1;
    this.#seqs[client] = seq;
    const session = { session: this.#sessions[client] as number, seq, ackedBelow: seq };
    return { client, request: { kind: 'mutate', mutation, session }, call: this.#clock++ };
  }

  /** Applies the call's mutation. */
  commit({ request }: { readonly request: Mutate }): KvReply {
    return this.#apply({ kind: 'mutate', mutation: request.mutation, session: request.session })[0] as KvReply;
  }

  end(open: ReturnType<Story['ask']>, reply: RecordedKvCall['reply']): void {
    this.asked.push({ ...open, return: reply === undefined ? NEVER : this.#clock++, reply });
  }

  write(client: number, mutation: KvMutation): KvReply {
    const open = this.ask(client, mutation);
    const reply = this.commit(open);
    this.end(open, reply);
    return reply;
  }

  read(client: number, asked: RangeQuery, consistency: 'linearizable' | 'stale' = 'linearizable'): KvReply {
    const call = this.#clock++;
    const reply = this.#kv.range(asked);
    const request: KvRequest = { kind: 'read', query: asked, consistency };
    this.asked.push({ client, request, call, return: this.#clock++, reply });
    return reply;
  }

  /** Alters a recorded call, as if it had received a different reply. */
  change(at: number, change: (asked: RecordedKvCall) => Partial<RecordedKvCall>): void {
    const asked = this.asked[at] as RecordedKvCall;
    this.asked[at] = { ...asked, ...change(asked) };
  }

  judge(): ReturnType<typeof judgeByLog> {
    return judgeByLog(this.log, this.asked);
  }

  #apply(item: KvItem): KvReply[] {
    const index = (this.log.length + 1) as LogIndex;
    const batch = { timeMs: 1_000 + index, items: [item] };
    this.log.push({ index, term: 1, batch });
    return this.#kv.apply(index, 1 as Term, batch);
  }
}

function done(reply: RecordedKvCall['reply']): Extract<KvReply, { kind: 'done' }> {
  assert(reply !== undefined && reply !== 'none' && reply.kind === 'done');
  return reply;
}

function withResult(reply: RecordedKvCall['reply'], result: KvResult): KvReply {
  return { ...done(reply), result };
}

function story(): Story {
  const made = new Story();
  made.write(0, put('a', '1'));
  made.read(1, query('a'));
  made.write(1, put('a', '2'));
  made.write(0, remove('a'));
  made.read(0, query('a', 'z'));
  return made;
}

describe('the witness', () => {
  it('accepts replies that match the log, and reports how many it compared', () => {
    assert.deepEqual(story().judge(), { compared: 5, happened: 0, vanished: 0 });
  });

  it('uses the log to resolve calls whose outcome is unknown', () => {
    const made = story();
    const lost = made.ask(0, put('b', '3'));
    const late = made.ask(1, put('b', '4'));
    made.end(lost, undefined);
    made.end(late, undefined);
    made.commit(late);
    made.read(0, query('b'));
    assert.deepEqual(made.judge(), { compared: 6, happened: 1, vanished: 1 });
  });

  it('accepts a single reply to a request that is in the log twice', () => {
    const made = new Story();
    const open = made.ask(0, put('a', '1'));
    made.commit(open);
    made.end(open, made.commit(open));
    made.read(1, query('a'));
    assert.equal(made.judge().compared, 2);
  });

  it('accepts an old result for a stale read, but not a result that was never correct', () => {
    const made = story();
    const old = made.asked[1]?.reply;
    made.read(0, query('a'), 'stale');
    made.change(5, () => ({ reply: old }));
    assert.equal(made.judge().compared, 6);
    made.change(5, () => ({ reply: { ...done(old), revision: 3 } }));
    assert.throws(() => made.judge(), /WITNESS: .* according to the log it is/);
  });

  const LIES: Readonly<
    Record<string, readonly [of: number, change: (asked: RecordedKvCall) => Partial<RecordedKvCall>, says: RegExp]>
  > = {
    'a read of what nobody wrote': [
      1,
      ({ reply }) => {
        const { result } = done(reply);
        assert(result.kind === 'range');
        return { reply: withResult(reply, { ...result, kvs: result.kvs.map((kv) => ({ ...kv, value: utf8('9') })) }) };
      },
      /9 of a was never written/,
    ],
    'a read of what was long deleted': [
      4,
      ({ reply }) => ({ reply: { ...done(story().asked[1]?.reply), revision: done(reply).revision } }),
      /according to the log it is/,
    ],
    'a client whose reads go back': [4, () => ({ reply: story().asked[1]?.reply }), /had seen revision 4 before/],
    'a read that goes back to before a write of somebody else': [
      4,
      ({ request }) => ({ client: 7, request, reply: { kind: 'done', revision: 1, result: emptyRange() } }),
      /it completed before this request started/,
    ],
    'a revision that the store never had': [
      4,
      ({ reply }) => ({ reply: { ...done(reply), revision: 9 } }),
      /no log entry produces/,
    ],
    'a write that the log does not have': [
      2,
      ({ request }) => ({ request: { ...(request as Mutate), session: { session: 1, seq: 99, ackedBelow: 1 } } }),
      /no log entry produces/,
    ],
    'a refusal of what took effect': [2, () => ({ reply: 'none' }), /it was refused, but it is in the log/],
    'what was there before, when it was something else': [
      2,
      ({ reply }) => ({ reply: withResult(reply, { kind: 'put', prev: undefined }) }),
      /according to the log it is/,
    ],
    'another number of deleted keys': [
      3,
      ({ reply }) => ({ reply: withResult(reply, { kind: 'delete', deleted: 2, prevs: [] }) }),
      /according to the log it is/,
    ],
  };

  for (const [what, [of, change, says]] of Object.entries(LIES))
    it(`rejects ${what}`, () => {
      const made = story();
      made.change(of, change);
      assert.throws(() => made.judge(), says);
    });

  it('rejects an effect that precedes its request', () => {
    const made = new Story();
    const open = made.ask(0, put('a', '1'));
    made.commit(open);
    made.read(1, query('a'));
    made.end({ ...open, call: 90 }, undefined);
    assert.throws(() => made.judge(), /it completed before this request started/);
  });

  it('rejects a request that takes effect twice, and two writes with the same revision', () => {
    const made = new Story();
    const open = made.ask(0, put('a', '1'));
    made.end(open, made.commit(open));
    // Reopen the session in the log, which discards its cached replies.
    made.log.push(...made.log.slice(0, 1), ...made.log.slice(-1));
    assert.throws(() => made.judge(), /I-23: request .* takes effect again/);
    const twice = story();
    twice.asked.push({ ...(twice.asked[2] as RecordedKvCall), client: 8 });
    assert.throws(() => twice.judge(), /received the same revision for another write/);
  });

  it('accepts 2,000 random multi-client histories, and rejects each one when a reply is altered', () => {
    const chance = new Chance(5, 'witness');
    let changed = 0;
    for (let i = 0; i < 2_000; i++) {
      const made = randomStory(chance, 4 + chance.below(10));
      made.judge();
      const at = chance.below(made.asked.length);
      const { reply, request } = made.asked[at] as RecordedKvCall;
      if (reply === undefined || reply === 'none') continue;
      const revision = done(reply).revision + (chance.isHit(0.5) ? 1 : -1);
      made.change(at, () => ({ reply: { ...done(reply), revision } }));
      // Skip reads, because a neighboring revision may have no write that the client could observe.
      if (request.kind === 'read') continue;
      changed += 1;
      assert.throws(() => made.judge(), /WITNESS/);
    }
    assert.ok(changed > 500);
  });

  it('rejects every history that the linearizability search rejects, in 10,000 small random histories', () => {
    const chance = new Chance(6, 'both engines');
    let refused = 0;
    for (let i = 0; i < 10_000; i++) {
      const made = randomStory(chance, 2 + chance.below(5));
      const at = chance.below(made.asked.length);
      // Substitute the reply of another call, which is correct at a different position.
      const other = made.asked[chance.below(made.asked.length)] as RecordedKvCall;
      const own = made.asked[at] as RecordedKvCall;
      if (other.request.kind === 'read' && own.request.kind === 'read' && other.reply !== undefined)
        made.change(at, () => ({ reply: other.reply }));
      const isBorneOut = isAcceptedByWitness(made);
      const verdict = checkLinearizable(REGISTER, made.asked.flatMap(registerOperation)).kind;
      if (isBorneOut) assert.equal(verdict, 'linearizable', JSON.stringify(made.asked));
      else refused += 1;
    }
    assert.ok(refused > 100, `${refused} were refused`);
  });

  it('checks 10,000 operations by 10 concurrent clients', (t) => {
    const made = randomStory(new Chance(7, 'long'), 18_000, 10);
    const begin = process.cpuUsage().user;
    assert.ok(made.asked.length > 10_000 && made.judge().compared > 9_000);
    t.diagnostic(`${((process.cpuUsage().user - begin) / 1e6).toFixed(2)} s of CPU`);
  });
});

function emptyRange(): Extract<KvResult, { kind: 'range' }> {
  return { kind: 'range', kvs: [], more: false, count: 0 };
}

function isAcceptedByWitness(made: Story): boolean {
  try {
    made.judge();
    return true;
  } catch (error) {
    assert.match((error as Error).message, /WITNESS/);
    return false;
  }
}

/** Generates a history of concurrent calls on one key, some of which have an unknown outcome. */
function randomStory(chance: Chance, operations: number, clients = 3): Story {
  const made = new Story(clients);
  const open = new Map<number, ReturnType<Story['ask']>>();
  for (let i = 0; i < operations; i++) {
    const client = chance.below(clients);
    const waiting = open.get(client);
    if (waiting === undefined && chance.isHit(0.4)) made.read(client, query('k'));
    else if (waiting === undefined) open.set(client, made.ask(client, put('k', String(i + 1))));
    else {
      open.delete(client);
      const isLost = chance.isHit(0.1);
      const reply = isLost && chance.isHit(0.5) ? undefined : made.commit(waiting);
      made.end(waiting, isLost ? undefined : reply);
    }
  }
  for (const waiting of open.values()) made.end(waiting, undefined);
  if (made.asked.length === 0) made.read(0, query('k'));
  return made;
}

function registerOperation({ client, call, return: end, request, reply }: RecordedKvCall): RegisterOperation[] {
  if (request.kind === 'read') {
    const { result } = done(reply);
    const [kv] = result.kind === 'range' ? result.kvs : [];
    const output = kv === undefined ? EMPTY_REGISTER : Number(fromUtf8(kv.value));
    return [{ client, call, return: end, input: { kind: 'read', key: 'k' }, output }];
  }
  if (request.kind !== 'mutate' || request.mutation.kind !== 'put') return [];
  const value = Number(fromUtf8(request.mutation.value));
  const input = { kind: 'write', key: 'k', value } as const;
  return [{ client, call, return: end, input, output: reply === undefined ? undefined : value }];
}
