/**
 * Requests a certificate from a cluster. A joining node or a user who logs in authenticates with a token, and a renewal
 * authenticates with the current certificate.
 */
import { type ServiceError, status as grpcStatus } from '@grpc/grpc-js';
import { X509Certificate } from 'node:crypto';
import type { IssueCertificateResponse__Output } from '../gen/funk/v1/IssueCertificateResponse.ts';
import { deadlineIn } from '../io/deadlines.ts';
import { wasReset } from '../io/grpc-status.ts';
import { type CertificateAuthority, BACKDATE_MS, newKeyPair } from '../io/tls/certificate-authority.ts';
import { grpcClient } from '../io/tls/grpc-client.ts';
import { parseCa, certificatesIn } from '../io/tls/identity-directory.ts';
import { SecureConnect } from '../io/tls/secure-connect.ts';
import type { ClientMaterial } from '../io/tls/secure-options.ts';
import { NodeNotReachedError, fetchPresentedCa } from '../io/tls/presented-ca.ts';
import type { PlainConnections, TlsMaterial } from '../io/tls/tls-identity.ts';
import { parseToken } from '../io/tls/token-text.ts';
import { type Endpoint, formatEndpoint, grpcTarget } from '../model/endpoint.ts';
import type { ClusterId } from '../model/ids.ts';
import type { NodeKind } from '../model/node/node-state.ts';
import { CHANNEL_OPTIONS } from '../api/management/grpc-options.ts';
import { loadProtos } from '../api/management/protos.ts';
import { FUNK_CODE_KEY } from '../api/management/status.ts';
import { callUnary } from '../api/management/unary-call.ts';
import { CallRefusedError } from './client-errors.ts';

const CALL_TIMEOUT_MS = 10_000;
/** The gRPC statuses for which retrying, possibly on another node, may succeed. */
const TRANSIENT: readonly grpcStatus[] = [
  grpcStatus.UNAVAILABLE,
  grpcStatus.DEADLINE_EXCEEDED,
  grpcStatus.RESOURCE_EXHAUSTED,
  grpcStatus.ABORTED,
];

export interface CertificateSubject {
  /** The node's ID, or empty for a user. */
  readonly nodeId: string;
  /** The hosts that clients use to reach the node, in addition to `localhost`. */
  readonly hosts: readonly string[];
  /** The node's role, or undefined for a user. The request is rejected if the token allows only a lower role. */
  readonly nodeRole?: NodeKind;
  /** The cluster ID stored in the node's data directory. A cluster with a different ID rejects the request. */
  readonly clusterId?: ClusterId | undefined;
  /** The request is rejected if the cluster has a different name. An empty string accepts any name. */
  readonly clusterName: string;
  /** The domain in the node's previous certificate. The request is sent only to the cluster with that domain. */
  readonly domain?: string;
}

export interface IssuedCertificate {
  readonly material: TlsMaterial;
  /** The CA. Only voters receive it, so that they can issue certificates. */
  readonly authority: CertificateAuthority | undefined;
  /** The next CA, which voters receive during a CA rotation. */
  readonly nextAuthority: CertificateAuthority | undefined;
  /** The gossip keys, with the primary key first. Only nodes receive them. */
  readonly gossipKeys: readonly Uint8Array[];
  readonly clusterName: string;
  /** How the cluster's nodes treat connections without TLS. */
  readonly plainConnections: PlainConnections;
  /**
   * How far the cluster's clock is ahead of this machine's, in milliseconds. The value is negative if the cluster's
   * clock is behind, and is accurate to within a few seconds.
   */
  readonly clockAheadMs: number;
}

/**
 * Requests a certificate using a token. `at` is a node's gossip or management endpoint. The token is sent only to a
 * node whose CA matches the fingerprint in the token.
 *
 * Rejects with NodeNotReachedError (which is retryable), WrongAuthorityError, CallRefusedError, or the signal's abort
 * reason.
 */
export async function certificateByToken(
  at: Endpoint,
  token: string,
  subject: CertificateSubject,
  { now, signal }: { readonly now: number; readonly signal?: AbortSignal },
): Promise<IssuedCertificate> {
  const parts = parseToken(token);
  if (typeof parts === 'string')
    throw new CallRefusedError({ message: `the token ${parts}`, status: 'UNAUTHENTICATED', reason: 'FUNK_BAD_TOKEN' });
  const { certificate, domain } = await fetchPresentedCa(at, {
    fingerprint: parts.fingerprint,
    now,
    ...(signal && { signal }),
    ...(subject.domain !== undefined && { domain: subject.domain }),
  });
  return await callIssueCertificate(at, {
    token,
    subject,
    material: { authorities: [certificate], domain },
    now,
    signal,
  });
}

/**
 * Requests a new certificate and key for the identity in `material`. `at` is a voter's management endpoint. Rejects
 * with the same errors as {@link certificateByToken}.
 */
export async function requestRenewedCertificate(
  at: Endpoint,
  material: TlsMaterial,
  subject: CertificateSubject,
  { now, signal }: { readonly now: number; readonly signal?: AbortSignal },
): Promise<IssuedCertificate> {
  return await callIssueCertificate(at, { token: '', subject, material, now, signal });
}

interface IssueRequest {
  readonly token: string;
  readonly subject: CertificateSubject;
  readonly material: ClientMaterial;
  readonly now: number;
  readonly signal: AbortSignal | undefined;
}

async function callIssueCertificate(
  at: Endpoint,
  { token, subject, material, now, signal }: IssueRequest,
): Promise<IssuedCertificate> {
  const { privateKey, publicKey } = newKeyPair();
  const client = grpcClient(new SecureConnect({ plain: 'refused', material }), grpcTarget(at), CHANNEL_OPTIONS);
  try {
    const { nodeId, hosts, clusterName, nodeRole = '', clusterId = '' } = subject;
    const response: IssueCertificateResponse__Output = await callUnary(
      client,
      loadProtos().security.IssueCertificate,
      { token, publicKey: Buffer.from(publicKey), nodeId, hosts: [...hosts], clusterName, nodeRole, clusterId },
      { deadline: deadlineIn(CALL_TIMEOUT_MS), signal, errorOf: (error) => errorFrom(error, formatEndpoint(at)) },
    );
    const { certificate, authorities, authorityKey, nextAuthority } = response;
    const startsAt = Date.parse(new X509Certificate(certificate).validFrom);
    const issuerChain = certificatesIn(certificate).slice(1).join('');
    return {
      material: { certificate, key: privateKey, authorities, domain: material.domain },
      authority: parseCa(issuerChain + authorityKey),
      nextAuthority: parseCa(nextAuthority),
      gossipKeys: response.gossipKeys.map((key) => new Uint8Array(key)),
      clusterName: response.clusterName,
      plainConnections: parsePlainConnections(response),
      clockAheadMs: startsAt + BACKDATE_MS - now,
    };
  } finally {
    client.close();
  }
}

export function parsePlainConnections({
  plainConnections: reported,
}: {
  readonly plainConnections: string;
}): PlainConnections {
  return reported === 'sent' || reported === 'accepted' ? reported : 'refused';
}

function errorFrom(error: ServiceError, where: string): Error {
  if (TRANSIENT.includes(error.code) || wasReset(error))
    return new NodeNotReachedError(`${where}: ${error.details}`, { cause: error });
  return new CallRefusedError({
    message: error.details,
    status: grpcStatus[error.code] ?? String(error.code),
    reason: String(error.metadata?.get(FUNK_CODE_KEY)[0] ?? ''),
  });
}
