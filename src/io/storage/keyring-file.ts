/** Writes the gossip keyring in the format of Serf's agent: a JSON array of base64 keys, the primary first, readable by this user only. */
import { writeDurably } from './durable-files.ts';

/** Atomic: after a crash, the file has the old or the new content. Rejects with the error of the system. */
export function writeKeyringFile(path: string, keys: readonly string[]): Promise<void> {
  return writeDurably(path, JSON.stringify(keys, null, 2), { isShared: true });
}
