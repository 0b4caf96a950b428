/**
 * A seeded generator of log entries that are valid but awkward: deep nesting, huge results, extreme integers and
 * unusual names.
 */
import { EMPTY_BYTES, utf8 } from '../../../src/base/bytes.ts';
import { type Random, randomBelow } from '../../../src/base/random.ts';
import type { AuthChange } from '../../../src/model/security/auth.ts';
import type { Boot, LogIndex, MemberId, NodeId, Term } from '../../../src/model/ids.ts';
import type { KeyRange, KvMutation, KvOperation, StoreCompare, StoreOperation } from '../../../src/model/kv/kv.ts';
import type { Entry } from '../../../src/model/cluster/log.ts';
import { type Command, encodeCommand, encodeKvCommand } from '../../../src/wire/command/command.ts';
import { encodeKvItem, type KvItem } from '../../../src/wire/kv/batch.ts';
import { KV_BATCH_ITEMS_MAX } from '../../../src/wire/kv/limits.ts';

const TERM = 1 as Term;
const INTEGERS: readonly number[] = [0, 1, 2, 127, 2 ** 31, 2 ** 32, 9_000_000_000, Number.MAX_SAFE_INTEGER];
const LEASES: readonly string[] = ['0', '1', '-1', '9223372036854775807', '-9223372036854775808'];
const NAMES: readonly string[] = ['', 'root', '__proto__', 'constructor', '\0\n\x1b', '\ud800', '😀', 'n'.repeat(128)];
const KEYS: readonly Uint8Array[] = [
  Uint8Array.of(0),
  Uint8Array.of(0, 0),
  Uint8Array.of(255),
  Uint8Array.of(255, 255),
  utf8('__proto__'),
  new Uint8Array(2_000).fill(107),
];
/** Sessions stop caching a reply at around 4,096 bytes. */
const VALUE_BYTES: readonly number[] = [0, 0, 0, 1, 1, 30, 30, 1_900, 3_980, 3_995, 4_000, 9_000];
const NODE = 'n1' as NodeId;

export class AwkwardEntries {
  readonly #random: Random;
  readonly #sessions: number[] = [0];
  #index = 0;
  #seq = 0;
  #revision = 1;

  constructor(random: Random) {
    this.#random = random;
  }

  /** `revision` is the store's current revision, which lets most requests refer to a revision that exists. */
  next(revision: number): Entry {
    this.#index += 1;
    this.#revision = revision;
    const data = this.#index === 1 || this.#odds(0.1) ? encodeCommand(this.#command()) : this.#batch();
    return { index: this.#index as LogIndex, term: TERM, kind: 'command', data };
  }

  #batch(): Uint8Array {
    const items = Array.from({ length: this.#pick([0, 1, 1, 2, 8]) }, (_, at) => encodeKvItem(this.#item(at)));
    return encodeKvCommand(this.#odds(0.003) ? this.#pick(INTEGERS) : this.#index * 1_000, items);
  }

  #command(): Command {
    // The leader enables the feature before it writes a pause.
    if (this.#index === 1) return { kind: 'feature', number: 2 };
    const holder = this.#pick(NAMES).slice(0, 32);
    const reason = this.#pick(NAMES).slice(0, 32);
    const timeMs = this.#pick(INTEGERS);
    const endsAt = this.#pick(INTEGERS);
    const member = `n${randomBelow(this.#random, 3)}@${'0'.repeat(16)}` as MemberId;
    return this.#pick<Command>([
      { kind: 'create', clusterName: holder, createdMs: timeMs, shardCount: endsAt },
      { kind: 'exclude', member },
      { kind: 'include', member },
      { kind: 'takePermit', holder, node: NODE, boot: timeMs as Boot, leaseMs: endsAt },
      { kind: 'givePermit', index: randomBelow(this.#random, this.#index) as LogIndex },
      { kind: 'pause', holder, reason, timeMs, endsAt, voters: timeMs },
      { kind: 'resume', holder, timeMs },
      { kind: 'harmless', type: 255, bytes: this.#value() },
    ]);
  }

  #item(at: number): KvItem {
    const kind = randomBelow(this.#random, 100);
    if (kind < 35) return { kind: 'store', operation: this.#storeWrite() };
    if (kind < 70) {
      this.#seq += 1;
      const seq = this.#odds(0.9) ? this.#seq : this.#pick([this.#seq - 1, ...INTEGERS]);
      const session = { session: this.#pick(this.#sessions.slice(-3)), seq, ackedBelow: Math.max(0, this.#seq - 30) };
      return { kind: 'mutate', mutation: this.#mutation(), session: this.#odds(0.8) ? session : undefined };
    }
    if (kind < 74) {
      this.#sessions.push(this.#index * KV_BATCH_ITEMS_MAX + at);
      return { kind: 'openSession' };
    }
    if (kind < 84) return { kind: 'auth', change: this.#authChange() };
    const id = this.#pick(LEASES);
    const number = this.#pick(INTEGERS);
    const term = this.#pick([TERM, TERM, 2]);
    const limits = { revisions: this.#pick(INTEGERS), ageMs: this.#pick(INTEGERS), bytes: this.#pick(INTEGERS) };
    return this.#pick<KvItem>([
      { kind: 'grantLease', id, ttlSeconds: number },
      { kind: 'grantLease', id, ttlSeconds: 60 },
      { kind: 'revokeLease', id, term: this.#pick([undefined, term]) },
      { kind: 'checkpointLeases', term, leases: [{ id, remainingMs: number }] },
      { kind: 'compact', revision: this.#someRevision() },
      { kind: 'keepHistory', limits },
      this.#odds(0.5) ? { kind: 'closeSession', session: number } : { kind: 'expireSessions', term, idleMs: number },
    ]);
  }

  #authChange(): AuthChange {
    const user = this.#pick(NAMES);
    const role = this.#pick(NAMES);
    const endsAt = this.#pick(INTEGERS);
    const use = { kind: 'login', user } as const;
    return this.#pick<AuthChange>([
      { kind: this.#pick(['addUser', 'setPassword'] as const), user, passwordHash: role },
      { kind: 'deleteUser', user },
      { kind: this.#pick(['addRole', 'deleteRole'] as const), role },
      { kind: this.#pick(['grantRole', 'revokeRole'] as const), user, role },
      { kind: 'grantPermission', role, permission: { allows: 'readWrite', ...this.#range() } },
      { kind: 'revokePermission', role, range: this.#range() },
      { kind: this.#pick(['enable', 'disable', 'deleteAllTokens'] as const) },
      { kind: 'addToken', token: { id: role, secretHash: user, use, endsAt, isForOneUse: true, authority: role } },
      { kind: 'addLoginKey', key: { publicKey: user, endsAt }, now: this.#pick(INTEGERS) },
      { kind: 'exchangeAuthority', former: user, next: role, gossipKey: user },
      { kind: this.#pick(['signByNextAuthority', 'endAuthorityExchange'] as const), next: role },
      this.#odds(0.5) ? { kind: 'shutOutNode', node: NODE, by: user } : { kind: 'letInNode', node: NODE },
    ]);
  }

  #mutation(): KvMutation {
    if (this.#odds(0.4)) return this.#odds(0.9) ? this.#put() : this.#delete();
    if (this.#odds(0.1)) return this.#manyPuts();
    const operation = (): KvOperation =>
      this.#pick<KvOperation>([this.#put(), this.#delete(), this.#query(), this.#query()]);
    const success = this.#odds(0.1) ? this.#some(128, () => this.#query()) : this.#some(3, operation);
    return { kind: 'txn', compares: [], success, failure: [] };
  }

  #manyPuts(): KvMutation {
    const from = randomBelow(this.#random, 200);
    const success = Array.from({ length: 128 }, (_, at): KvOperation => {
      return { kind: 'put', key: utf8(`k${from + at}`), value: EMPTY_BYTES, prevKv: at % 2 === 0 };
    });
    return { kind: 'txn', compares: [], success, failure: [] };
  }

  #storeWrite(): StoreOperation {
    if (this.#odds(0.05)) {
      // etcd's duplicate key check misses an open-ended range deletion, so the put finds that its key has been deleted.
      const put = { ...this.#put(), ignoreLease: true };
      const all = { kind: 'delete', key: put.key, rangeEnd: Uint8Array.of(0), prevKv: true } as const;
      return { kind: 'txn', compares: [], success: [all, put], failure: [] };
    }
    let operation = this.#storeOperation(0);
    for (let depth = this.#odds(0.05) ? this.#pick([100, 124]) : 0; depth > 0; depth--)
      operation = { kind: 'txn', compares: [], success: [operation], failure: [] };
    return operation.kind === 'range' ? this.#put() : operation;
  }

  #storeOperation(depth: number): StoreOperation {
    const kind = randomBelow(this.#random, depth < 3 ? 10 : 7);
    if (kind < 3) {
      const kept = this.#pick([{}, {}, {}, { ignoreLease: true }, { ignoreValue: true, value: EMPTY_BYTES }]);
      return { ...this.#put(), lease: this.#odds(0.3) ? this.#pick(LEASES) : '0', ...kept };
    }
    if (kind < 4) return this.#delete();
    if (kind < 7) {
      const order = this.#pick([undefined, 'ascend', 'descend'] as const);
      const target = this.#pick(['key', 'version', 'modRevision', 'value'] as const);
      const revision = this.#odds(0.8) ? 0 : this.#someRevision();
      return { ...this.#query(), order, target, revision, maxModRevision: this.#pick([0, 0, this.#someRevision()]) };
    }
    const branch = (): StoreOperation[] => this.#some(3, () => this.#storeOperation(depth + 1));
    return { kind: 'txn', compares: this.#some(2, () => this.#compare()), success: branch(), failure: branch() };
  }

  #compare(): StoreCompare {
    const subject = { ...this.#range(), relation: this.#pick(['equal', 'notEqual', 'less', 'greater'] as const) };
    const operand = this.#pick([...INTEGERS, -1, -(2 ** 63), Number.NaN, Number.POSITIVE_INFINITY]);
    return this.#pick<StoreCompare>([
      { ...subject, target: 'value', operand: this.#value() },
      { ...subject, target: 'lease', operand: this.#pick(LEASES) },
      { ...subject, target: this.#pick(['version', 'createRevision', 'modRevision'] as const), operand },
    ]);
  }

  #put(): Extract<KvOperation, { kind: 'put' }> {
    return { kind: 'put', key: this.#key(), value: this.#value(), prevKv: this.#odds(0.7) };
  }

  #delete(): Extract<KvOperation, { kind: 'delete' }> {
    const range = this.#odds(0.7) ? { key: this.#key(), rangeEnd: EMPTY_BYTES } : this.#range();
    return { kind: 'delete', ...range, prevKv: this.#odds(0.7) };
  }

  #query(): Extract<KvOperation, { kind: 'range' }> {
    const limit = this.#pick([0, 0, 100, 111, 128, 129, ...INTEGERS]);
    return { kind: 'range', ...this.#range(), limit, keysOnly: this.#odds(0.4), countOnly: this.#odds(0.1) };
  }

  #range(): KeyRange {
    return { key: this.#key(), rangeEnd: this.#pick([EMPTY_BYTES, Uint8Array.of(0), this.#key()]) };
  }

  #key(): Uint8Array {
    if (this.#odds(0.002)) return EMPTY_BYTES;
    return this.#odds(0.4) ? this.#pick(KEYS) : utf8(`k${randomBelow(this.#random, 30)}`);
  }

  #value(): Uint8Array {
    return new Uint8Array(this.#pick(VALUE_BYTES)).fill(this.#index);
  }

  #someRevision(): number {
    return this.#odds(0.2) ? this.#pick(INTEGERS) : Math.max(0, this.#revision - randomBelow(this.#random, 4));
  }

  #some<T>(countMax: number, create: () => T): T[] {
    return Array.from({ length: randomBelow(this.#random, countMax + 1) }, create);
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[randomBelow(this.#random, choices.length)] as T;
  }

  #odds(probability: number): boolean {
    return this.#random.next() < probability;
  }
}
