/**
 * Detects when the store has lost a session's writes. A restored backup contains the leases that existed when it was
 * taken, so a renewal can succeed even though newer keys are missing and released keys have reappeared. Those keys
 * would block other processes for as long as the lease is renewed. It is enough to check the latest write, because if
 * any write was lost, the latest one was lost too.
 */
import type { Revision } from '../model/kv.ts';
import { reading, type Store } from './store.ts';

interface Write {
  readonly key: string;
  readonly revision: Revision;
}

export class SessionAudit {
  #written: Write | undefined;
  #deleted: Write | undefined;

  /** Records a write to a key that exists until the lease expires or is revoked. */
  wrote(key: string, revision: Revision): void {
    if (revision > (this.#written?.revision ?? 0)) this.#written = { key, revision };
  }

  deleted(key: string, createRevision: Revision): void {
    this.#deleted = { key, revision: createRevision };
  }

  async hasLostWrites(store: Store): Promise<boolean> {
    const [written, deleted] = [this.#written, this.#deleted];
    const find = async (write: Write | undefined) =>
      write && (await store.read(reading(write.key, { keysOnly: true }))).kvs[0];
    const [lane, returned] = await Promise.all([find(written), find(deleted)]);
    if (written !== undefined && (lane?.modRevision ?? 0) < written.revision) return true;
    return returned !== undefined && returned.createRevision === deleted?.revision;
  }
}
