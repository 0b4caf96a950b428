/**
 * A digest of the keys as they were reported to a consumer. It is used to check whether the store still has the history
 * that the consumer followed.
 */
import { createHash } from 'node:crypto';
import { binaryText } from '../base/bytes.ts';
import type { KeyValue, KvEvent } from '../model/kv.ts';

export class ReportedState {
  readonly #digests: Map<string, string>;

  constructor(kvs: readonly KeyValue[]) {
    this.#digests = new Map(kvs.map((kv) => [binaryText(kv.key), digest(kv)]));
  }

  apply({ kind, kv }: KvEvent): void {
    if (kind === 'put') this.#digests.set(binaryText(kv.key), digest(kv));
    else this.#digests.delete(binaryText(kv.key));
  }

  matches(kvs: readonly KeyValue[]): boolean {
    return kvs.length === this.#digests.size && kvs.every((kv) => this.#digests.get(binaryText(kv.key)) === digest(kv));
  }
}

/** Computes a key's digest. It includes the value, because etcd reuses revisions after a restore. */
function digest({ modRevision, value }: KeyValue): string {
  return createHash('sha256').update(`${modRevision} `).update(value).digest('base64');
}
