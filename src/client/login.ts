/**
 * Manages a user's credential. It is first obtained with a token, and later renewed by presenting the credential
 * itself. The certificate that a node presents determines which stored credential is used.
 */
import { X509Certificate } from 'node:crypto';
import { checkCall, text } from '../base/arguments.ts';
import { address as addressCheck, signalOptions } from '../api/shared-checks.ts';
import { type Credential, readCredentials, type StoredCredential } from '../io/tls/credential-file.ts';
import { SystemClock } from '../io/system-clock.ts';
import { identityIn } from '../io/tls/secure-names.ts';
import { signerOf } from '../io/tls/ca-rotation.ts';
import { NodeNotReachedError, fetchPresentedNode } from '../io/tls/presented-ca.ts';
import { type Endpoint, formatEndpoint } from '../model/endpoint.ts';
import { certificateByToken, requestRenewedCertificate } from './certificate-request.ts';
import { isSecretDomain } from '../model/security/identity.ts';
import { managementEndpoint } from './client-options.ts';

const USER_SUBJECT = { nodeId: '', hosts: [], clusterName: '' };

export interface LoginOptions {
  /** Aborts the call, which then rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

/**
 * Exchanges `token` for a credential for the token's user. The token is sent only to a node in the cluster that issued
 * it. Pass the result to a client as `credentials`. To reuse the credential later, save it as JSON in a file that only
 * you can read. `readCredential` can load that file, and `funkctl` finds it automatically if it is a `.json` file in
 * `~/.config/funkctl`.
 *
 * Rejects with NodeNotReachedError, WrongAuthorityError, CallRefusedError or InvalidEndpointError.
 */
export async function logIn(
  endpoint: string | Endpoint,
  token: string,
  options: LoginOptions = {},
): Promise<Credential> {
  checkCall({ endpoint: addressCheck, token: text, options: signalOptions }, endpoint, token, options);
  const at = managementEndpoint(endpoint);
  const { material, clusterName } = await certificateByToken(at, token, USER_SUBJECT, {
    ...options,
    now: new SystemClock().wall(),
  });
  const { domain = '', certificate } = material;
  const named = identityIn(new X509Certificate(certificate).toLegacyObject(), domain);
  return { ...material, clusterName, user: named?.kind === 'user' ? named.user : '', endpoints: [formatEndpoint(at)] };
}

/** Returns the credential with a new certificate and key. Rejects with the same errors as {@link logIn}. */
export async function renewLogin(
  endpoint: Endpoint,
  credential: Credential,
  options: LoginOptions = {},
): Promise<Credential> {
  const requestOptions = { ...options, now: new SystemClock().wall() };
  const { material } = await requestRenewedCertificate(endpoint, credential, USER_SUBJECT, requestOptions);
  return { ...credential, ...material };
}

/**
 * Returns when the credential's certificate expires, in milliseconds since the Unix epoch, and whether half of its
 * lifetime has passed.
 */
export function credentialExpiry({ certificate }: Pick<Credential, 'certificate'>): {
  readonly endsAt: number;
  readonly isHalfOver: boolean;
} {
  const { validFrom, validTo } = new X509Certificate(certificate);
  const from = Date.parse(validFrom);
  const to = Date.parse(validTo);
  return { endsAt: to, isHalfOver: new SystemClock().wall() > (from + to) / 2 };
}

export type SeenCluster =
  /** `silence` explains why there was no response. It is undefined if the address responded without TLS. */
  | { readonly kind: 'notSecured'; readonly silence: string | undefined }
  /**
   * `credential` is the user's stored credential for this cluster, if there is one. `hasOwnCa` is true if the
   * cluster uses certificates from the user's own CA.
   */
  | {
      readonly kind: 'secured';
      readonly credential: StoredCredential | undefined;
      readonly hasOwnCa: boolean;
      /** Whether the cluster is secured with a secret. */
      readonly hasSecret: boolean;
      /**
       * Whether the cluster still trusts the credential's CA. `exchanging` means that a rotation is in progress, so the
       * credential should be renewed. `exchanged` means that the CA is no longer trusted.
       */
      readonly authority: 'valid' | 'exchanging' | 'exchanged';
    };

/** Finds the user's credential for the node at `endpoint`, without presenting any credential to it. */
export async function findCredential(endpoint: string | Endpoint, options: LoginOptions = {}): Promise<SeenCluster> {
  checkCall({ endpoint: addressCheck, options: signalOptions }, endpoint, options);
  try {
    const { domain, chain } = await fetchPresentedNode(managementEndpoint(endpoint), options.signal);
    const { credentials } = readCredentials();
    const credential = credentials.find((one) => domain !== undefined && one.domain === domain);
    const authority = credential === undefined ? 'valid' : caStatus(credential, chain);
    return {
      kind: 'secured',
      credential,
      hasOwnCa: domain === undefined,
      hasSecret: isSecretDomain(domain),
      authority,
    };
  } catch (error) {
    if (error instanceof NodeNotReachedError)
      return { kind: 'notSecured', silence: error.hasAnswered ? undefined : error.message };
    throw error;
  }
}

/** Returns true if the node's certificate chain shows that the credential's CA is being rotated out. */
export async function isCaBeingRotated(at: Endpoint, credential: Credential, signal: AbortSignal): Promise<boolean> {
  const { domain, chain } = await fetchPresentedNode(at, signal);
  if (domain !== credential.domain) throw new NodeNotReachedError(`${formatEndpoint(at)} belongs to another cluster`);
  return caStatus(credential, chain) === 'exchanging';
}

/**
 * Determines the status of the credential's CA from a node's certificate `chain`. During a rotation, the chain includes
 * the old CA for as long as that CA is trusted.
 */
function caStatus(
  { certificate, authorities }: Credential,
  chain: readonly string[],
): Extract<SeenCluster, { kind: 'secured' }>['authority'] {
  // The CAs are listed oldest first.
  const [own, shown] = [certificate, chain[0] ?? ''].map((one) =>
    authorities.indexOf(signerOf(one, authorities) ?? ''),
  );
  if (shown === own) return 'valid';
  if (chain.includes(authorities[own ?? -1] ?? '')) return 'exchanging';
  const presentsOlderCa = shown !== undefined && own !== undefined && shown >= 0 && shown < own;
  return presentsOlderCa ? 'valid' : 'exchanged';
}
