/**
 * Code that the `variant-*` modules share. Examples import those modules in place of the package's entry points. They
 * behave the same, except that they add the options that the manual prescribes for a secured cluster and for an
 * embedded or remote node.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { type Credential, readCredential } from 'funknode/client';

export const IS_SECURED: boolean = process.env['EXAMPLE_SECURITY'] === 'secured';
export const IS_EMBEDDED: boolean = process.env['EXAMPLE_PLACEMENT'] === 'embedded';

/** Returns client options with the credential that the first node of a secured cluster saved for its user. */
export function clientOptions(): { readonly credentials?: Credential } {
  if (!IS_SECURED) return {};
  const folder = join(process.env['HOME'] ?? '', '.config', 'funkctl');
  const [file = ''] = readdirSync(folder).filter((name) => name.endsWith('.json'));
  return { credentials: readCredential(join(folder, file)) };
}
