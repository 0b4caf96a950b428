/** Groups the store's keys into directories. */

export interface KeyPair {
  readonly key: string;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  /** The lease ID in decimal, or `0` if the key has no lease. */
  readonly lease: string;
}

/** The node's response to a request for the keys with a given prefix. */
export interface KeysMessage {
  readonly pairs: readonly KeyPair[];
  /** The total number of keys with the prefix. */
  readonly count: number;
  readonly revision: number;
}

export interface KeyLevel {
  /** Groups of keys that share the next slash-delimited path segment. */
  readonly directories: readonly { readonly prefix: string; readonly count: number }[];
  readonly keys: readonly KeyPair[];
}

/** Splits the pairs into directories and keys. All pairs must start with `prefix`. */
export function groupByDirectory(pairs: readonly KeyPair[], prefix: string): KeyLevel {
  const counts = new Map<string, number>();
  const keys: KeyPair[] = [];
  for (const pair of pairs) {
    // A slash directly after the prefix is part of the name, because etcd users often start their keys with one.
    const slash = pair.key.indexOf('/', prefix.length + 1);
    if (slash === -1 || slash === pair.key.length - 1) keys.push(pair);
    else counts.set(pair.key.slice(0, slash + 1), (counts.get(pair.key.slice(0, slash + 1)) ?? 0) + 1);
  }
  return { directories: [...counts].map(([directory, count]) => ({ prefix: directory, count })), keys };
}
