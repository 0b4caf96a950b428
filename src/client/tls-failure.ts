/** Explains why TLS fails between a client and a node that use the operator's own CA. */
import { X509Certificate } from 'node:crypto';
import { connect, type DetailedPeerCertificate, type TLSSocket } from 'node:tls';
import { SystemClock } from '../io/system-clock.ts';
import { buildChain, subjectOf } from '../io/tls/certificate-time.ts';
import { clusterTls, serverNameError } from '../io/tls/secure-options.ts';
import { parseCas } from '../io/tls/trust-anchors.ts';
import type { Endpoint } from '../model/endpoint.ts';
import type { ClusterCredentials } from './client-options.ts';

const PROBE_TIMEOUT_MS = 2_000;

/**
 * Repeats the handshake without presenting a credential, because gRPC does not report why a connection has failed.
 * Resolves with undefined if TLS is not the cause. Never rejects.
 */
export function serverCertificateProblem(
  { host, port }: Endpoint,
  credentials: Partial<ClusterCredentials> = {},
): Promise<string | undefined> {
  const { authorities = [] } = credentials;
  if (authorities.length === 0) return Promise.resolve(undefined);
  return new Promise((resolve) => {
    const options = {
      ...clusterTls({ authorities, isNode: () => true }),
      host,
      port,
      ALPNProtocols: ['h2'],
      rejectUnauthorized: false,
    };
    const socket = connect(options, () => {
      resolve(
        socket.authorized
          ? serverNameError(socket.getPeerCertificate(), credentials, host)?.message
          : describeFailure(socket, authorities),
      );
      // A reset would make the node log a failed handshake.
      socket.resume().end();
    });
    const timer = setTimeout(() => socket.destroy(), PROBE_TIMEOUT_MS).unref();
    socket.on('error', ({ code = '' }: NodeJS.ErrnoException) => {
      if (code.startsWith('ERR_SSL_')) resolve(`the TLS handshake failed (${code}): check that the node is secured`);
    });
    socket.once('close', () => {
      clearTimeout(timer);
      resolve(undefined);
    });
  });
}

function describeFailure(socket: TLSSocket, authorities: readonly string[]): string {
  const code = String(socket.authorizationError);
  // A root is its own issuer.
  const sent = new Set<Partial<DetailedPeerCertificate> | undefined>([socket.getPeerCertificate(true)]);
  for (const one of sent) sent.add(one?.issuerCertificate);
  const presented = [...sent].flatMap((one) => (one?.raw ? new X509Certificate(one.raw).toString() : []));
  const chain = buildChain(parseCas(presented), parseCas(authorities));
  const cause = /UNABLE_TO_|SELF_SIGNED|SIGNATURE_FAILURE/.test(code)
    ? `was issued by ${issuerOf(chain)}, which the client does not trust: use the nodes' CA file`
    : (validityProblem(chain) ?? 'fails verification');
  return `the node's certificate ${cause} (${code})`;
}

/** Explains why a node has treated a client as anonymous, although it has presented this certificate. */
export function clientCertificateProblem(certificate: string, authorities: readonly string[]): string {
  const chain = buildChain(parseCas([certificate]), parseCas(authorities));
  const requirements = "it needs a common name, the clientAuth usage, and a CA that is in the node's --ca-file";
  return `the client's certificate ${validityProblem(chain) ?? `from ${issuerOf(chain)} was rejected: ${requirements}`}`;
}

function issuerOf([own]: readonly X509Certificate[]): string {
  return subjectOf({ subject: own?.issuer });
}

function validityProblem(chain: readonly X509Certificate[]): string | undefined {
  const now = new SystemClock().wall();
  for (const one of chain) {
    const which = one === chain[0] ? '' : `depends on the CA ${subjectOf(one)}, which `;
    if (now > Date.parse(one.validTo))
      return `${which}expired on ${one.validTo}: renew it, unless this machine's clock is ahead`;
    if (now < Date.parse(one.validFrom)) return `${which}is not valid before ${one.validFrom}: check the clocks`;
  }
  return undefined;
}
