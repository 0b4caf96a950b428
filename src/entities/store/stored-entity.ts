/**
 * An entity's row in the store, as seen by its owner. This is where fencing happens.
 *
 * Every write requires the row to have the version that the writer last saw. An owner *claims* the row before it uses
 * the state, by rewriting it with its own fencing token. That changes the version, so a write that an earlier owner
 * still has in flight either precedes the claim or fails. A row with a higher token is claimed only if that token
 * comes from another cluster, or from a history that a restore has discarded.
 *
 * A missing row is claimed only when there is something to save, so reading an unknown key writes nothing.
 *
 * A row is due when its alarm is, when it can be removed, or when its expired receipts must be dropped.
 */
import type { Admission } from '../admission.ts';
import type { AlarmAttempts } from '../alarms/alarm-attempts.ts';
import { AlarmIds, type BusyAlarm } from '../alarms/alarm-ids.ts';
import type { BaseContext } from '../base-context.ts';
import { EntityError } from '../errors.ts';
import type { ShardTenure } from '../placement.ts';
import { CLOCK_SKEW_MS, firstExpiry, lastExpiry, type Receipts, unexpired } from './receipts.ts';
import { joinState, splitState } from './state.ts';
import type { Change, Row, WriteBatcher } from './store.ts';

/** The number exceeds those of the entity's earlier alarms, because it is the `seq` of the alarm's nested calls. */
export type Alarm = readonly [at: number, number: number];

export interface Contents {
  /** The encoded state, or an empty string if the entity has been destroyed or never saved. */
  readonly state: string;
  readonly alarm: Alarm | undefined;
  readonly attempts?: AlarmAttempts | undefined;
  readonly receipts: Receipts;
}

/** The optional part of a row's `meta`. */
interface Extras {
  readonly attempts?: AlarmAttempts | undefined;
  /** The second line of the encoded state. */
  readonly shared?: string | undefined;
  /** Its third line. Version 0.10.0 drops it. */
  readonly deleted?: string | undefined;
  /** Its fourth line. Releases before 0.12.0 drop it. */
  readonly absent?: string | undefined;
  /** The difference between the fencing token that methods see and the row's token. */
  readonly tokenBase?: number | undefined;
  /** The number of the last alarm, if none is set. */
  readonly alarmNumber?: number | undefined;
  readonly busyAlarms?: readonly BusyAlarm[] | undefined;
  /** See `StoredEntity.nextAlarmAt`. */
  readonly nextAlarmAt?: number | undefined;
}

/** Returns undefined if the row is damaged. */
export function readMeta(row: Row): (Contents & Extras & { readonly cluster: string }) | undefined {
  try {
    const [cluster, alarm, receipts, extras] = JSON.parse(row.meta) as [string, Alarm | null, Receipts, Extras?];
    // An operator's edit can leave line breaks in the JSON.
    const json = row.state.replaceAll('\n', ' ');
    const state = joinState({ json, shared: extras?.shared, deleted: extras?.deleted, absent: extras?.absent });
    return Array.isArray(receipts) ? { ...extras, cluster, alarm: alarm ?? undefined, receipts, state } : undefined;
  } catch {
    return undefined;
  }
}

/** Another process has claimed the row, or may do so at any moment. Nothing was saved. */
export class FencedError extends Error {}

/**
 * Every write drops the expired receipts. A write for that purpose alone waits this long after the first expiry, and so
 * over five minutes after the call. By then, the next call would have to claim the row again anyway (`idleMs`).
 */
const PRUNE_DELAY_MS = 180_000;
/** A time that is later by up to this much is kept, so that few saves have to move the row in the index of due rows. */
const PRUNE_SLACK_MS = 60_000;

const NO_RECEIPTS: Receipts = [];
const EMPTY: Contents = { state: '', alarm: undefined, receipts: NO_RECEIPTS };

export interface StoreContext extends BaseContext {
  readonly admission: Admission;
  readonly batcher: WriteBatcher;
  readonly alarms: { schedule(entity: string, dueAt: number): void };
}

export class StoredEntity {
  version = 0;
  dueAt: number | undefined;
  hasState = false;
  alarm: Alarm | undefined;
  /** The number of the latest alarm, which may have ended or may not be saved yet. */
  alarmNumber = 0;
  /** A time after the alarm's that `onActivate` has set. It takes effect when that alarm runs. */
  nextAlarmAt: number | undefined;
  /** This is created on first use, because most entities have no alarm. */
  alarmIds: AlarmIds | undefined;
  attempts: AlarmAttempts | undefined;
  readonly tenure: ShardTenure;
  readonly #runtime: StoreContext;
  readonly #entity: string;
  #tokenBase: number;
  /** Receipts are kept as text, which takes a fraction of the memory. */
  #receipts = '';

  constructor(runtime: StoreContext, entity: string, tenure: ShardTenure) {
    this.#runtime = runtime;
    this.#entity = entity;
    this.tenure = tenure;
    this.#tokenBase = runtime.admission.tokenBase;
  }

  get fencingToken(): number {
    return this.#tokenBase + this.tenure.token;
  }

  get receipts(): Receipts {
    return this.#receipts === '' ? NO_RECEIPTS : (JSON.parse(this.#receipts) as Receipts);
  }

  /** Reads and claims the row. Resolves with the encoded state. */
  async load(mayBeDamaged: boolean): Promise<string> {
    const row = await this.#runtime.store.read(this.#entity);
    this.#checkTenure();
    if (row === undefined) return '';
    const meta = readMeta(row);
    if (meta === undefined && !mayBeDamaged)
      throw new EntityError('FUNK_STORE_REFUSED', `the row of ${this.#entity} is damaged: repair or delete the entity`);
    const { token, cluster } = this.tenure;
    const isAhead = meta?.cluster === cluster ? row.token > token : row.token >= token;
    if (isAhead && meta?.cluster === cluster) await this.#confirmTenure();
    this.#tokenBase = Math.max(this.#tokenBase, (meta?.tokenBase ?? 0) + (isAhead ? row.token : 0));
    this.version = row.version;
    this.dueAt = row.dueAt;
    this.alarmNumber = meta?.alarm?.[1] ?? meta?.alarmNumber ?? 0;
    this.nextAlarmAt = meta?.nextAlarmAt;
    const isInterrupted = meta?.attempts?.runner !== undefined;
    if (isInterrupted || meta?.busyAlarms !== undefined)
      this.alarmIds = new AlarmIds(this.#runtime.wall, meta?.busyAlarms);
    if (isInterrupted) this.alarmIds?.addInterrupted(this.alarmNumber);
    const contents = meta ?? { ...EMPTY, state: 'null' };
    await this.#write(contents);
    return contents.state;
  }

  /** Reads the state again, because an idle entity does not keep its text. */
  async readState(): Promise<string> {
    const { version } = this;
    if (version === 0) return '';
    const row = await this.#runtime.store.read(this.#entity);
    const meta = row?.version === version ? readMeta(row) : undefined;
    if (meta === undefined) throw new FencedError('the entity has been written in the meantime');
    return meta.state;
  }

  /** Claims a missing row. */
  async create(): Promise<void> {
    if (this.version !== 0) return;
    await this.#write(EMPTY);
    // The claim preceded the end of the tenure, so the next owner will find the row and claim it in turn.
    this.#checkTenure();
  }

  async save(contents: Contents): Promise<void> {
    if (this.version === 0) await this.create();
    await this.#write(contents);
  }

  reportDue(): void {
    if (this.dueAt !== undefined) this.#runtime.alarms.schedule(this.#entity, this.dueAt);
  }

  /** Checks the tenure without relying on clocks. A linearizable read makes the node catch up with any newer map. */
  async #confirmTenure(): Promise<void> {
    await this.#runtime.clusterStore.read(this.#entity);
    this.#checkTenure();
  }

  async remove(): Promise<void> {
    await this.#change(undefined);
  }

  async #write({ state: encoded, alarm, attempts, receipts }: Contents): Promise<void> {
    const { json: state, shared, deleted, absent } = splitState(encoded);
    const alarmNumber = alarm === undefined ? this.alarmNumber || undefined : undefined;
    const tokenBase = this.#tokenBase || undefined;
    const busy = this.alarmIds?.busy() ?? [];
    const busyAlarms = busy.length > 0 ? busy : undefined;
    const { nextAlarmAt } = this;
    const extras = JSON.stringify({
      attempts,
      shared,
      deleted,
      absent,
      tokenBase,
      alarmNumber,
      busyAlarms,
      nextAlarmAt,
    } satisfies Extras);
    const { token, cluster } = this.tenure;
    const hasState = state !== '';
    // The receipts of a row without state determine when it is removed.
    const kept = hasState ? unexpired(receipts, this.#runtime.wall()) : receipts;
    const text = JSON.stringify(kept);
    const dueAt = hasState ? this.#wakeAt(alarm, kept) : (alarm?.[0] ?? this.#removeAt(kept, busy));
    await this.#change({
      token,
      dueAt,
      state,
      meta: `["${cluster}",${JSON.stringify(alarm ?? null)},${text},${extras}]`,
    });
    this.hasState = hasState;
    this.alarm = alarm;
    this.attempts = attempts;
    this.#receipts = text;
    this.reportDue();
  }

  #wakeAt(alarm: Alarm | undefined, receipts: Receipts): number | undefined {
    if (receipts.length === 0) return alarm?.[0];
    const earliest = Math.ceil(firstExpiry(receipts)) + PRUNE_DELAY_MS;
    const latest = earliest + PRUNE_SLACK_MS;
    const { dueAt = latest } = this;
    const pruneAt = dueAt >= earliest && dueAt <= latest ? dueAt : latest;
    return Math.min(pruneAt, alarm?.[0] ?? pruneAt);
  }

  /** A row without state is needed until its receipts and alarms expire, and every clock is past its alarm number. */
  #removeAt(receipts: Receipts, busy: readonly BusyAlarm[]): number {
    const expiresAt = lastExpiry(receipts) || this.#runtime.wall() + CLOCK_SKEW_MS;
    return Math.ceil(Math.max(expiresAt, this.alarmNumber + CLOCK_SKEW_MS, ...busy.map(([, until]) => until)));
  }

  async #change(to: Change['to']): Promise<void> {
    const from = { version: this.version, dueAt: this.dueAt };
    const version = await this.#runtime.batcher.write({ entity: this.#entity, from, to });
    if (version === undefined) throw new FencedError('another process has written the entity');
    this.version = version;
    this.dueAt = to?.dueAt;
  }

  #checkTenure(): void {
    if (!this.tenure.mayFinish()) throw new FencedError('the shard is moving to another node');
  }
}
