/**
 * Keeps entities in the cluster's key-value store. `PREFIX/state/ENTITY` holds a row, and an empty key
 * `PREFIX/due/TIME/ENTITY` exists for each row that is due at some time.
 */
import type { KvOperationInput } from '../../api/kv/kv-arguments.ts';
import type { KvClient } from '../../api/kv/kv-client.ts';
import type { Change, Due, Row, RowVersion, EntityStore } from './store.ts';
import { errorMessage } from '../../model/text/error-text.ts';

const TIME_DIGITS = 16;
/** The node rejects requests beyond 5,000, and the retries of a larger burst would keep it too busy to finish any. */
const READS_MAX = 1_000;

export class ClusterStore implements EntityStore {
  readonly #kv: KvClient;
  readonly #rows: string;
  readonly #due: string;
  #reads = 0;
  /** Starts the reads that wait for one of those in flight, each of which has a timeout. */
  readonly #waiting: (() => void)[] = [];
  /** The oldest of those, in reverse order, because `shift` takes linear time in a long array. */
  #oldest: (() => void)[] = [];

  constructor(kv: KvClient, name: string) {
    this.#kv = kv;
    this.#rows = `funknode/${name}/state/`;
    this.#due = `funknode/${name}/due/`;
  }

  async read(entity: string): Promise<(Row & RowVersion) | undefined> {
    if (this.#reads < READS_MAX) this.#reads += 1;
    else await new Promise<void>((start) => this.#waiting.push(start));
    try {
      const found = await this.#kv.get(this.#rows + entity);
      return found && toRow(found);
    } finally {
      if (this.#oldest.length === 0 && this.#waiting.length > 0) this.#oldest = this.#waiting.splice(0).reverse();
      const next = this.#oldest.pop();
      if (next === undefined) this.#reads -= 1;
      else next();
    }
  }

  /** Lists the rows of a class whose keys follow `after`. An empty class name lists the rows of all classes. */
  async list(className: string, after: string, limit: number): Promise<[entity: string, Row][]> {
    const prefix = className === '' ? this.#rows : `${this.#rows}${className}/`;
    const { kvs } = await this.#kv.range({ key: `${prefix}${after}\0`, end: `${prefix.slice(0, -1)}0` }, { limit });
    return kvs.map((found) => [found.keyText.slice(this.#rows.length), toRow(found)]);
  }

  async write(changes: readonly Change[]): Promise<readonly (number | undefined)[]> {
    const { succeeded, revision } = await this.#kv.txn(
      changes.map(({ entity, from }) => ({
        key: this.#rows + entity,
        target: 'modRevision',
        relation: 'equal',
        operand: from.version,
      })),
      changes.flatMap((change) => this.#operations(change)),
    );
    if (succeeded || changes.length === 1) return changes.map(() => (succeeded ? revision : undefined));
    // The other changes in the transaction may be valid. An error here is reported for all of them as uncertain,
    // because some may have been written.
    const retries = await Promise.all(changes.map((change) => this.write([change]))).catch((error: unknown) => {
      throw new Error(errorMessage(error), { cause: error });
    });
    return retries.flat();
  }

  async due(before: number, after: Due | undefined, limit: number): Promise<readonly Due[]> {
    const key = after === undefined ? this.#due : `${this.#dueKey(after.dueAt, after.entity)}\0`;
    const { kvs } = await this.#kv.range({ key, end: this.#dueKey(before, '') }, { limit, keysOnly: true });
    const at = this.#due.length;
    return kvs.map(({ keyText }) => ({
      dueAt: Number(keyText.slice(at, at + TIME_DIGITS)),
      entity: keyText.slice(at + TIME_DIGITS + 1),
    }));
  }

  /** The client belongs to the node. */
  async close(): Promise<void> {}

  #operations({ entity, from, to }: Change): KvOperationInput[] {
    const key = this.#rows + entity;
    const operations: KvOperationInput[] = [
      to === undefined
        ? { kind: 'delete', key }
        : { kind: 'put', key, value: `${to.token}\n${to.dueAt ?? ''}\n${to.meta}\n${to.state}` },
    ];
    if (from.dueAt === to?.dueAt) return operations;
    if (from.dueAt !== undefined) operations.push({ kind: 'delete', key: this.#dueKey(from.dueAt, entity) });
    if (to?.dueAt !== undefined) operations.push({ kind: 'put', key: this.#dueKey(to.dueAt, entity), value: '' });
    return operations;
  }

  #dueKey(dueAt: number, entity: string): string {
    return `${this.#due}${String(dueAt).padStart(TIME_DIGITS, '0')}/${entity}`;
  }
}

function toRow({ text, modRevision }: { readonly text: string; readonly modRevision: number }): Row & RowVersion {
  const [token, dueAt, meta = '', state = ''] = text.split('\n');
  return { version: modRevision, token: Number(token), dueAt: dueAt ? Number(dueAt) : undefined, meta, state };
}
