/** Initial keys for gossip: that of the option `encrypt`, or those of the keyring file. */
import { decodeBase64 } from '../base/base64.ts';
import { readUserFile } from '../io/user-file.ts';
import { keyProblem } from '../wire/memberlist/sealing.ts';

/** 64 keys take about 3 kB. */
const FILE_BYTES_MAX = 65_536;
const KEYS_MAX = 64;

export interface GossipKeySettings {
  readonly encrypt: Uint8Array | undefined;
  readonly keyringFile: string | undefined;
  readonly isReload?: boolean;
}

/** The keys, the primary first; none: no encryption. A text says what is wrong with the file. */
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

/** Serf's form: a JSON array of keys in base64, the primary first. */
export function parseKeyring(text: string, path: string): readonly Uint8Array[] | string {
  let listed: unknown;
  try {
    listed = JSON.parse(text);
  } catch {
    // The message of JSON.parse quotes the text, which is secret.
    return `${path} is not JSON; expected a list of keys such as ["<base64>"], the primary one first`;
  }
  if (!Array.isArray(listed)) return `${path} is not a list of keys such as ["<base64>"], the primary one first`;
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
