/**
 * Logs the members whose certificates this node rejects, in a cluster that uses user-supplied certificates. Gossip does
 * not use TLS, so such a member appears alive even though all connections to it fail. Only the leader and nodes without
 * a leader perform the check, and they check each member only once.
 */
import { connect } from 'node:tls';
import type { NodeHandle } from '../../api/node-handle.ts';
import { clusterTls } from '../../io/tls/secure-options.ts';
import type { TlsIdentity, TlsMaterial } from '../../io/tls/tls-identity.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { TAG_PLAIN } from '../../model/gossip/tags.ts';
import { errorMessage } from '../../model/text/error-text.ts';

const INTERVAL_MS = 2_000;
const CHECKS_PER_INTERVAL = 5;
const TIMEOUT_MS = 5_000;

export interface PeerCertificatesOptions {
  readonly handle: Pick<NodeHandle, 'view'>;
  readonly identity: Pick<TlsIdentity, 'material'>;
  readonly logger: Logger;
}

/** Starts the checks. Returns a function that stops them. */
export function checkPeerCertificates({ handle, identity, logger }: PeerCertificatesOptions): () => void {
  const stopped = new AbortController();
  let checked = new Set<string>();
  const check = async (name: string, at: Endpoint): Promise<void> => {
    const verdict = await verify(at, identity.material, stopped.signal);
    if (verdict === 'unreachable') checked.delete(name);
    else if (verdict !== 'trusted')
      logger.log('error', 'security', {
        text:
          `the certificate presented by ${name} at ${formatEndpoint(at)} (issued by ${verdict.issuer}) fails verification against this node's --ca-file ` +
          `(${verdict.code}): use the same --ca-file on all nodes, and issue their certificates from one of its CAs, with serverAuth and clientAuth`,
      });
  };
  const timer = setInterval(() => {
    const { id, leader, members } = handle.view();
    if (leader !== undefined && leader !== id) return;
    const peers = members.filter(({ name, status, tags }) => name !== id && status === 'alive' && tags.has(TAG_PLAIN));
    // A member that has restarted may have a different certificate.
    checked = new Set(peers.map(({ name }) => name).filter((name) => checked.has(name)));
    for (const { name, address } of peers.filter((peer) => !checked.has(peer.name)).slice(0, CHECKS_PER_INTERVAL)) {
      checked.add(name);
      check(name, address).catch((error: unknown) =>
        logger.log('warn', 'security', { text: `failed to check the certificate of ${name}: ${errorMessage(error)}` }),
      );
    }
  }, INTERVAL_MS).unref();
  return () => {
    clearInterval(timer);
    stopped.abort();
  };
}

type Verdict = 'trusted' | 'unreachable' | { readonly issuer: string; readonly code: string };

/** Completes a TLS handshake without sending any data. */
function verify({ host, port }: Endpoint, { authorities }: TlsMaterial, signal: AbortSignal): Promise<Verdict> {
  return new Promise((resolve) => {
    const options = {
      ...clusterTls({ authorities, isNode: () => true }),
      host,
      port,
      ALPNProtocols: ['h2'],
      rejectUnauthorized: false,
    };
    const socket = connect(options, () => {
      const issuer = socket.getPeerX509Certificate()?.issuer?.replaceAll('\n', ', ') ?? 'an unnamed CA';
      resolve(socket.authorized ? 'trusted' : { issuer, code: String(socket.authorizationError) });
      // Close gracefully, because a reset would make the peer log a failed handshake.
      socket.resume().end();
    });
    const close = (): void => void socket.destroy();
    const timer = setTimeout(close, TIMEOUT_MS).unref();
    signal.addEventListener('abort', close);
    socket.on('error', close).once('close', () => {
      clearTimeout(timer);
      signal.removeEventListener('abort', close);
      resolve('unreachable');
    });
  });
}
