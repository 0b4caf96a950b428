/**
 * Implements `--tls`, which secures the management port with a user-supplied certificate while the cluster's other
 * ports remain unencrypted.
 */
import { ConfigError } from '../../config/config-error.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import { SystemClock } from '../../io/system-clock.ts';
import { OwnCertificateError, OwnCertificates } from '../../io/tls/own-certificates.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import type { Logger } from '../../model/ports/logger.ts';

/**
 * Loads the certificate for the management port. Rejects with {@link ConfigError} if the files cannot be used. Adds a
 * function to `closers` that stops watching the files.
 */
export async function managementTls(
  { tls, caFile, certFile, keyFile }: NodeConfig,
  logger: Logger,
  closers: (() => Promise<void>)[],
  onReloadFailed?: () => void,
): Promise<{ readonly identity?: TlsIdentity }> {
  const isManagementOnly = tls && caFile === undefined;
  if (!isManagementOnly || certFile === undefined || keyFile === undefined) return {};
  const clock = new SystemClock();
  try {
    // Nodes forward commands to each other's management ports, so they trust the certificates in their own certificate
    // file.
    const files = { caFile: certFile, certFile, keyFile };
    const certificates = await OwnCertificates.open(files, { logger, now: () => clock.wall(), onReloadFailed });
    closers.push(async () => certificates[Symbol.dispose]());
    return { identity: certificates.identity };
  } catch (error) {
    if (error instanceof OwnCertificateError) throw new ConfigError([error.message]);
    throw error;
  }
}
