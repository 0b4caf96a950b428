/**
 * `funkctl certificate`: exports the user's credential as files for other programs, using the same file names as
 * cert-manager.
 */
import { join } from 'node:path';
import { credentialExpiry } from '../../../src/client/login.ts';
import { makeDirectoryDurablySync, writeDurablySync } from '../../../src/io/storage/durable-files.ts';
import { readCredentials } from '../../../src/io/tls/credential-file.ts';
import { withNode } from '../connection.ts';
import { formatDuration } from '../../../src/model/text/durations.ts';
import { EXIT_REFUSED, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printJson, printLine } from '../output.ts';

export async function writeCertificate(folder: string, options: GlobalOptions): Promise<void> {
  // Connecting renews the certificate if renewal is due.
  const presented = await withNode(options, async (client) => {
    await client.whoAmI();
    return client.credentials;
  });
  const credential = readCredentials().credentials.find(
    ({ domain }) => domain !== undefined && domain === presented?.domain,
  );
  if (credential === undefined)
    throw new ExitError(
      EXIT_REFUSED,
      'this cluster does not use the built-in CA, so there is no certificate to export',
    );
  const { certificate, key, authorities } = credential;
  const files = { 'ca.crt': authorities.join(''), 'tls.crt': certificate, 'tls.key': key };
  try {
    makeDirectoryDurablySync(folder);
    for (const [name, text] of Object.entries(files)) writeDurablySync(join(folder, name), text);
  } catch (error) {
    throw new ExitError(EXIT_REFUSED, `failed to write the certificate files: ${String(error)}`, { cause: error });
  }
  const endsInMs = credentialExpiry(credential).endsAt - Date.now();
  if (options.json) return printJson({ folder, files: Object.keys(files), endsInMs });
  printLine(
    `Wrote ${Object.keys(files).join(', ')} to ${folder}. The certificate expires in ${formatDuration(endsInMs)}.`,
  );
}
