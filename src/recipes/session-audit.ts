/**
 * Notices that the store has lost writes of a session. A restored backup contains the leases of its time, so a renewal can succeed while newer keys are
 * missing and released ones are back. Those would block others for as long as the lease is renewed. If any write is lost, then so is the last one.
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

  /** For a key that is never deleted before the lease ends. */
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
