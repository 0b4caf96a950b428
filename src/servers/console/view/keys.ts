/** Keys of the store as folders. */

export interface KeyPair {
  readonly key: string;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  /** In decimal digits; `0` for none. */
  readonly lease: string;
}

/** What the node tells the page of the keys with a prefix. */
export interface KeysMessage {
  readonly pairs: readonly KeyPair[];
  /** Of all with the prefix. */
  readonly count: number;
  readonly revision: number;
}

export interface KeyLevel {
  /** What begins with the same word up to a slash. */
  readonly folders: readonly { readonly prefix: string; readonly count: number }[];
  readonly keys: readonly KeyPair[];
}

/** `prefix`: that all pairs have. */
export function levelOf(pairs: readonly KeyPair[], prefix: string): KeyLevel {
  const counts = new Map<string, number>();
  const keys: KeyPair[] = [];
  for (const pair of pairs) {
    // A slash at once is part of the name: etcd's users begin their keys with one.
    const slash = pair.key.indexOf('/', prefix.length + 1);
    if (slash === -1 || slash === pair.key.length - 1) keys.push(pair);
    else counts.set(pair.key.slice(0, slash + 1), (counts.get(pair.key.slice(0, slash + 1)) ?? 0) + 1);
  }
  return { folders: [...counts].map(([folder, count]) => ({ prefix: folder, count })), keys };
}
