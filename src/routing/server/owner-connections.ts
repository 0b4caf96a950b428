/** The TLS settings and timeouts for connections to shard owners. */
import type { ConnectionOptions } from 'node:tls';

/** The initial back-off before reconnecting to an owner that did not respond. */
export const REDIAL_MS = 50;
/** The grace period for in-flight requests to an owner that no longer publishes its endpoint. */
export const GRACE_MS = 5_000;

/**
 * TLS options, as in `node:tls`. The router connects to owners by address. If their certificates contain host names,
 * set `servername` to a name that all of them share.
 */
export type OwnerTlsSettings = Pick<
  ConnectionOptions,
  'ca' | 'cert' | 'key' | 'passphrase' | 'servername' | 'checkServerIdentity' | 'minVersion' | 'ALPNProtocols'
>;

/**
 * TLS settings, or a function that returns them for each new connection so that renewed certificates take effect
 * without a restart.
 */
export type OwnerTls = OwnerTlsSettings | (() => OwnerTlsSettings);

export function tlsSettings(tls: OwnerTls): OwnerTlsSettings {
  return typeof tls === 'function' ? tls() : tls;
}
