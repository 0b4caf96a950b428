/**
 * An entity's row in the store, as seen by its owner. This is where fencing happens.
 *
 * Every write requires the row to have the version that the writer last saw. An owner *claims* the row before it uses
 * the state, by rewriting it with its own fencing token. That changes the version, so a write that an earlier owner
 * still has in flight either precedes the claim or fails. A row with a higher token cannot be claimed.
 *
 * A missing row is claimed only when there is something to save, so reading an unknown key writes nothing.
 */
import type { EntityRuntime } from './entities.ts';
import type { ShardTenure } from './placement.ts';
import { CLOCK_SKEW_MS, lastExpiry, type Receipts } from './receipts.ts';
import type { Change } from './store.ts';

/** The number distinguishes an alarm from the entity's earlier ones. */
export type Alarm = readonly [at: number, number: number];

export interface Contents {
  /** The encoded state, or an empty string if the entity has been destroyed or never saved. */
  readonly state: string;
  readonly alarm: Alarm | undefined;
  readonly receipts: Receipts;
}

/** Another process has claimed the row, or may do so at any moment. Nothing was saved. */
export class FencedError extends Error {}

const NO_RECEIPTS: Receipts = [];
const EMPTY: Contents = { state: '', alarm: undefined, receipts: NO_RECEIPTS };

export class StoredEntity {
  version = 0;
  dueAt: number | undefined;
  alarm: Alarm | undefined;
  readonly #runtime: EntityRuntime;
  readonly #entity: string;
  readonly #tenure: ShardTenure;
  /** Receipts are kept as text, which takes a fraction of the memory. */
  #receipts = '';

  constructor(runtime: EntityRuntime, entity: string, tenure: ShardTenure) {
    this.#runtime = runtime;
    this.#entity = entity;
    this.#tenure = tenure;
  }

  get receipts(): Receipts {
    return this.#receipts === '' ? NO_RECEIPTS : (JSON.parse(this.#receipts) as Receipts);
  }

  /** Reads and claims the row. Resolves with the encoded state. */
  async load(): Promise<string> {
    const row = await this.#runtime.store.read(this.#entity);
    this.#checkTenure();
    if (row === undefined) return '';
    const [cluster, alarm, receipts] = JSON.parse(row.meta) as [string, Alarm | null, Receipts];
    const { token } = this.#tenure;
    if (cluster === this.#tenure.cluster && row.token > token)
      throw new FencedError(`the entity was saved with fencing token ${row.token}, but its owner has ${token}`);
    this.version = row.version;
    this.dueAt = row.dueAt;
    await this.#write({ state: row.state, alarm: alarm ?? undefined, receipts });
    return row.state;
  }

  async save(contents: Contents): Promise<void> {
    if (this.version === 0) {
      await this.#write(EMPTY);
      // The claim preceded the end of the tenure, so the next owner will find the row and claim it in turn.
      this.#checkTenure();
    }
    await this.#write(contents);
  }

  async remove(): Promise<void> {
    await this.#change(undefined);
  }

  async #write({ state, alarm, receipts }: Contents): Promise<void> {
    const { token, cluster } = this.#tenure;
    const text = JSON.stringify(receipts);
    // A row without state exists only for its receipts, and is due for removal when they expire.
    const removeAt = state === '' ? lastExpiry(receipts) || this.#runtime.wall() + CLOCK_SKEW_MS : undefined;
    const dueAt = alarm?.[0] ?? (removeAt === undefined ? undefined : Math.ceil(removeAt));
    await this.#change({ token, dueAt, state, meta: `["${cluster}",${JSON.stringify(alarm ?? null)},${text}]` });
    this.alarm = alarm;
    this.#receipts = text;
  }

  async #change(to: Change['to']): Promise<void> {
    const from = { version: this.version, dueAt: this.dueAt };
    const version = await this.#runtime.batcher.write({ entity: this.#entity, from, to });
    if (version === undefined) throw new FencedError('another process has written the entity');
    this.version = version;
    this.dueAt = to?.dueAt;
  }

  #checkTenure(): void {
    if (!this.#tenure.isValid()) throw new FencedError('the shard is moving to another node');
  }
}
