/** Reads the initial gossip keys from the `encrypt` option or the keyring file. */
import { decodeBase64 } from '../base/base64.ts';
import { readUserFile } from '../io/user-file.ts';
import { keyProblem } from '../wire/memberlist/sealing.ts';

/** The size limit for a keyring file. A file with 64 keys is about 3 kB. */
const FILE_BYTES_MAX = 65_536;
const KEYS_MAX = 64;

export interface GossipKeySettings {
  readonly encrypt: Uint8Array | undefined;
  readonly keyringFile: string | undefined;
  readonly isReload?: boolean;
}

/**
 * Returns the keys, primary key first, or an error message if the file is invalid. An empty list means no encryption.
 */
export function readGossipKeys({
  encrypt,
  keyringFile,
  isReload = false,
}: GossipKeySettings): readonly Uint8Array[] | string {
  if (keyringFile === undefined) return encrypt === undefined ? [] : [encrypt];
  const text = readUserFile(keyringFile, { bytesMax: FILE_BYTES_MAX, isReload });
  if (typeof text !== 'string') return `${keyringFile} ${text.problem}`;
  return parseKeyring(text, keyringFile);
}

/** Parses Serf's keyring format, a JSON array of base64 keys with the primary key first. */
export function parseKeyring(text: string, path: string): readonly Uint8Array[] | string {
  let listed: unknown;
  try {
    listed = JSON.parse(text);
  } catch {
    // Do not use the message from JSON.parse, because it quotes the text, which is secret.
    return `${path} is not JSON; expected a list of keys such as ["<base64>"], with the primary key first`;
  }
  if (!Array.isArray(listed)) return `${path} is not a list of keys such as ["<base64>"], with the primary key first`;
  if (listed.length === 0) return `${path} contains no keys; create one with "funkctl keygen"`;
  if (listed.length > KEYS_MAX) return `${path} has ${listed.length} keys; at most ${KEYS_MAX} are allowed`;
  const keys: Uint8Array[] = [];
  for (const [at, entry] of listed.entries()) {
    const key = typeof entry === 'string' ? decodeBase64(entry) : undefined;
    const problem = key === undefined ? 'is not base64' : keyProblem(key);
    if (key === undefined || problem !== undefined) return `${path}: key ${at + 1} cannot be used: ${problem}`;
    keys.push(key);
  }
  return keys;
}
