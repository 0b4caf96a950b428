/** Gets a certificate from a cluster: by a token, for a node that joins or a person who logs in, or by the present certificate, to renew it. */
import { type ServiceError, status as grpcStatus } from '@grpc/grpc-js';
import { X509Certificate } from 'node:crypto';
import type { IssueCertificateResponse__Output } from '../gen/funk/v1/IssueCertificateResponse.ts';
import { deadlineIn } from '../io/deadlines.ts';
import { type Authority, EARLY_START_MS, newKeyPair } from '../io/tls/authority.ts';
import { grpcClient } from '../io/tls/grpc-client.ts';
import { authorityIn, certificatesIn } from '../io/tls/identity-folder.ts';
import { SecureConnect } from '../io/tls/secure-connect.ts';
import type { ClientMaterial } from '../io/tls/secure-options.ts';
import { NodeNotReachedError, shownAuthority } from '../io/tls/shown-authority.ts';
import type { PlainConnections, TlsMaterial } from '../io/tls/tls-identity.ts';
import { parseToken } from '../io/tls/token-text.ts';
import { type Endpoint, formatEndpoint, grpcTarget } from '../model/endpoint.ts';
import type { ClusterId } from '../model/ids.ts';
import type { NodeKind } from '../model/node-state.ts';
import { CHANNEL_OPTIONS } from '../api/management/grpc-options.ts';
import { loadProtos } from '../api/management/protos.ts';
import { FUNK_CODE_KEY } from '../api/management/status.ts';
import { callUnary } from '../api/management/unary-call.ts';
import { CallRefusedError } from './client-errors.ts';

const CALL_MS = 10_000;
/** Another attempt, or another node, may be answered differently. */
const TRANSIENT: readonly grpcStatus[] = [
  grpcStatus.UNAVAILABLE,
  grpcStatus.DEADLINE_EXCEEDED,
  grpcStatus.RESOURCE_EXHAUSTED,
  grpcStatus.ABORTED,
];

export interface CertificateSubject {
  /** Empty for a person. */
  readonly nodeId: string;
  /** At which clients reach the node, besides `localhost`. */
  readonly hosts: readonly string[];
  /** What the node is: refused if the token is for less. Undefined for a person. */
  readonly nodeRole?: NodeKind;
  /** Of the data that the node has: another cluster refuses it. */
  readonly clusterId?: ClusterId | undefined;
  /** Refused if the cluster has another one; empty: any. */
  readonly clusterName: string;
  /** That of the certificate which the node had: another cluster is not asked. */
  readonly domain?: string;
}

export interface IssuedCertificate {
  readonly material: TlsMaterial;
  /** For voters, who give certificates to others. */
  readonly authority: Authority | undefined;
  /** For voters, while an authority takes the place of another: the next one. */
  readonly nextAuthority: Authority | undefined;
  /** For nodes, the primary first. */
  readonly gossipKeys: readonly Uint8Array[];
  readonly clusterName: string;
  /** What the nodes of the cluster do with connections without TLS. */
  readonly plainConnections: PlainConnections;
  /** How far the clock of the cluster is ahead of this machine's, in milliseconds; negative if it is behind. Right to some seconds. */
  readonly clockAheadMs: number;
}

/**
 * `at`: the gossip or the management port of a node. The token is shown only to a node of the authority whose fingerprint it has.
 * Rejects with NodeNotReachedError, which another attempt may cure; WrongAuthorityError; CallRefusedError; or the reason of the signal.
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
  const { certificate, domain } = await shownAuthority(at, {
    fingerprint: parts.fingerprint,
    now,
    ...(signal && { signal }),
    ...(subject.domain !== undefined && { domain: subject.domain }),
  });
  return await ask(at, { token, subject, material: { authorities: [certificate], domain }, now, signal });
}

/** For the owner of `material`, by a new key. `at`: the management port of a voter. Rejects as {@link certificateByToken} does. */
export async function renewedCertificate(
  at: Endpoint,
  material: TlsMaterial,
  subject: CertificateSubject,
  { now, signal }: { readonly now: number; readonly signal?: AbortSignal },
): Promise<IssuedCertificate> {
  return await ask(at, { token: '', subject, material, now, signal });
}

interface Question {
  readonly token: string;
  readonly subject: CertificateSubject;
  readonly material: ClientMaterial;
  readonly now: number;
  readonly signal: AbortSignal | undefined;
}

async function ask(at: Endpoint, { token, subject, material, now, signal }: Question): Promise<IssuedCertificate> {
  const { privateKey, publicKey } = newKeyPair();
  const client = grpcClient(new SecureConnect({ plain: 'refused', material }), grpcTarget(at), CHANNEL_OPTIONS);
  try {
    const { nodeId, hosts, clusterName, nodeRole = '', clusterId = '' } = subject;
    const answer: IssueCertificateResponse__Output = await callUnary(
      client,
      loadProtos().security.IssueCertificate,
      { token, publicKey: Buffer.from(publicKey), nodeId, hosts: [...hosts], clusterName, nodeRole, clusterId },
      { deadline: deadlineIn(CALL_MS), signal, errorOf: (error) => errorFrom(error, formatEndpoint(at)) },
    );
    const { certificate, authorities, authorityKey, nextAuthority } = answer;
    const startsAt = Date.parse(new X509Certificate(certificate).validFrom);
    const above = certificatesIn(certificate).slice(1).join('');
    return {
      material: { certificate, key: privateKey, authorities, domain: material.domain },
      authority: authorityIn(above + authorityKey),
      nextAuthority: authorityIn(nextAuthority),
      gossipKeys: answer.gossipKeys.map((key) => new Uint8Array(key)),
      clusterName: answer.clusterName,
      plainConnections: plainConnectionsOf(answer),
      clockAheadMs: startsAt + EARLY_START_MS - now,
    };
  } finally {
    client.close();
  }
}

/** Secured clusters of earlier versions do not say it. */
export function plainConnectionsOf({
  plainConnections: told,
}: {
  readonly plainConnections: string;
}): PlainConnections {
  return told === 'sent' || told === 'accepted' ? told : 'refused';
}

function errorFrom(error: ServiceError, where: string): Error {
  if (TRANSIENT.includes(error.code)) return new NodeNotReachedError(`${where}: ${error.details}`, { cause: error });
  return new CallRefusedError({
    message: error.details,
    status: grpcStatus[error.code] ?? String(error.code),
    reason: String(error.metadata?.get(FUNK_CODE_KEY)[0] ?? ''),
  });
}
