/** Explains why a secured cluster rejects a client's credentials, and what to do about it. */
import { X509Certificate } from 'node:crypto';
import { SystemClock } from '../io/system-clock.ts';
import { signerOf } from '../io/tls/ca-rotation.ts';
import { parseCertificateIdentity } from '../io/tls/identity-directory.ts';
import { clockProblem, fetchPresentedNode } from '../io/tls/presented-ca.ts';
import { type Endpoint, formatEndpoint } from '../model/endpoint.ts';
import { CallRefusedError } from './client-errors.ts';
import type { ClusterCredentials } from './client-options.ts';
import { clientCertificateProblem } from './tls-failure.ts';
import { NO_CREDENTIAL } from '../model/security/access.ts';
import { shellWord } from '../model/text/printed-text.ts';
import { reportsClock } from '../io/tls/clock-text.ts';
import { isSecretDomain, mayBeOneCluster } from '../model/security/identity.ts';
import { isFromSecret } from './secret-credentials.ts';

const PROBE_TIMEOUT_MS = 2_000;

/**
 * Diagnoses a connection that failed or was rejected. Returns undefined if the credentials do not appear to be the
 * cause. `message` is the node's response, if there is one. Never rejects.
 */
export async function credentialProblem(
  at: Endpoint,
  credentials: ClusterCredentials | undefined,
  message = '',
): Promise<CallRefusedError | undefined> {
  const { authorities = [], certificate, domain } = credentials ?? {};
  if (authorities.length > 0 && domain === undefined) {
    const wasIgnored = certificate !== undefined && message.includes(NO_CREDENTIAL);
    return wasIgnored ? refused(`${message}; ${clientCertificateProblem(certificate, authorities)}`) : undefined;
  }
  const where = 'path' in (credentials ?? {}) ? ` in ${String((credentials as { path?: unknown }).path)}` : '';
  const again = `log in again with "funkctl --endpoint ${shellWord(formatEndpoint(at))} login" and a new token`;
  const presented = await fetchPresentedNode(at, AbortSignal.timeout(PROBE_TIMEOUT_MS)).catch(() => undefined);
  if (isFromSecret(credentials) && presented?.chain[0] !== undefined && !signerOf(presented.chain[0], authorities))
    return refused(`${formatEndpoint(at)} belongs to a secured cluster that does not use this client's secret`);
  if (domain === undefined && presented !== undefined)
    return refused(
      `${formatEndpoint(at)} belongs to a secured cluster, but the client has no credentials: ` +
        (isSecretDomain(presented.domain) ? 'set FUNKNODE_SECRET, or ' : '') +
        'pass readCredential(FILE), where FILE is the file written by "funkctl login"',
    );
  if (presented?.domain === undefined || domain === undefined) return undefined;
  if (isFromSecret(credentials) ? !mayBeOneCluster(presented.domain, domain) : presented.domain !== domain)
    return undefined;
  if (![...authorities, ...(certificate === undefined ? [] : [certificate])].every(isCertificate))
    return refused(`the credential${where} contains a certificate that cannot be read: ${again}`);
  const isKnown = presented.chain.some((one) => authorities.includes(one) || signerOf(one, authorities) !== undefined);
  if (!isKnown)
    return refused(
      'the cluster has rotated its certificate authority, and the ' +
        `credential${where} was issued by the previous CA: ${again}`,
    );
  const now = new SystemClock().wall();
  const clockError = clockProblem(new X509Certificate(presented.chain[0] ?? ''), formatEndpoint(at), now);
  if (clockError !== undefined) return refused(clockError);
  if (isFromSecret(credentials) && message.includes(NO_CREDENTIAL) && !reportsClock(message))
    return refused(
      `${formatEndpoint(at)} does not accept this client's first secret: ` +
        'all nodes and clients must finish a step of the change before any of them starts the next',
    );
  if (certificate === undefined) return undefined;
  const { validFrom, validTo } = new X509Certificate(certificate);
  // A node cannot log in. If its certificate is valid by its own clock, the response already names the other clock.
  if (parseCertificateIdentity(certificate)?.kind === 'node')
    return Date.parse(validTo) < now
      ? refused('the certificate has expired: restart the node, with a new --token if it asks for one')
      : undefined;
  if (now < Date.parse(validFrom))
    return refused(
      `the certificate${where} is not valid before ${validFrom}, because a clock was ahead when ` +
        `it was issued: ${again}, or run "funknode recover admin" on a voter`,
    );
  return Date.parse(validTo) < now ? refused(`the certificate${where} has expired: ${again}`) : undefined;
}

function refused(message: string): CallRefusedError {
  return new CallRefusedError({ message, status: 'UNAUTHENTICATED', reason: 'FUNK_UNKNOWN_CALLER' });
}

function isCertificate(pem: string): boolean {
  try {
    return new X509Certificate(pem).raw.length > 0;
  } catch {
    return false;
  }
}
