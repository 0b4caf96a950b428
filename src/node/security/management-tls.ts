/** `--tls`: management by TLS with a certificate of the user's, in a cluster whose other ports have none. */
import { ConfigError } from '../../config/config-error.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import { SystemClock } from '../../io/system-clock.ts';
import { OwnCertificateError, OwnCertificates } from '../../io/tls/own-certificates.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import type { Logger } from '../../model/ports/logger.ts';

/** Rejects with {@link ConfigError} when the files cannot be used. `closers` gets what ends the watch of the files. */
export async function managementTls(
  { tls, caFile, certFile, keyFile }: NodeConfig,
  logger: Logger,
  closers: (() => Promise<void>)[],
  onReloadFailed?: () => void,
): Promise<{ readonly identity?: TlsIdentity }> {
  if (!tls || caFile !== undefined || certFile === undefined || keyFile === undefined) return {};
  const clock = new SystemClock();
  try {
    // Nodes forward commands to each other's management port: they believe what their own certificate names.
    const files = { caFile: certFile, certFile, keyFile };
    const certificates = await OwnCertificates.open(files, { logger, now: () => clock.wall(), onReloadFailed });
    closers.push(async () => certificates[Symbol.dispose]());
    return { identity: certificates.identity };
  } catch (error) {
    if (error instanceof OwnCertificateError) throw new ConfigError([error.message]);
    throw error;
  }
}
