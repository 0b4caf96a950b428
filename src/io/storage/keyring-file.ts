/**
 * Writes the gossip keyring in the Serf agent's format: a JSON array of base64 keys, with the primary key first. Only
 * the current user can read the file.
 */
import { writeDurably } from './durable-files.ts';

/**
 * Replaces the file atomically, so that after a crash it has either the old or the new content. Rejects with the system
 * error.
 */
export function writeKeyringFile(path: string, keys: readonly string[]): Promise<void> {
  return writeDurably(path, JSON.stringify(keys, null, 2), { isShared: true });
}
