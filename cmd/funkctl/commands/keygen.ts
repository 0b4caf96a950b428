/** `funkctl keygen`: generates a key for `--encrypt`, a keyring file or `funkctl keys install`. */
import { randomBytes } from 'node:crypto';
import { printJson, printLine } from '../output.ts';

/** The key size for AES-256, which `serf keygen` also uses. */
const KEY_BYTES = 32;

export function printNewKey(asJson: boolean): void {
  const key = randomBytes(KEY_BYTES).toString('base64');
  if (asJson) printJson({ key });
  else printLine(key);
}
