/** The credential of a person: made by a token, renewed by itself, and found by the certificate that a node shows. */
import { X509Certificate } from 'node:crypto';
import { checkCall, text } from '../base/arguments.ts';
import { address as addressCheck, signalOptions } from '../api/shared-checks.ts';
import { type Credential, readCredentials, type StoredCredential } from '../io/tls/credential-file.ts';
import { SystemClock } from '../io/system-clock.ts';
import { identityIn } from '../io/tls/secure-names.ts';
import { signerOf } from '../io/tls/authority-exchange.ts';
import { NodeNotReachedError, shownNode } from '../io/tls/shown-authority.ts';
import { type Endpoint, formatEndpoint, noEndpoint, parseEndpoint } from '../model/endpoint.ts';
import { certificateByToken, renewedCertificate } from './certificate-request.ts';
import { MANAGEMENT_PORT } from './client.ts';
import { InvalidEndpointError } from './client-errors.ts';

const A_PERSON = { nodeId: '', hosts: [], clusterName: '' };

export interface LoginOptions {
  /** Aborts the call, which then rejects with the reason of the signal. */
  readonly signal?: AbortSignal;
}

/**
 * Exchanges `token` for a credential of the token's user. The token is sent only to a node of the cluster that issued
 * it. Pass the result to a client as `credentials`. To keep it, save it as JSON in a file that only you can read:
 * `readCredential` loads that file, and `funkctl` finds it if it is a `.json` file in `~/.config/funkctl`.
 *
 * Rejects with NodeNotReachedError, WrongAuthorityError, CallRefusedError or InvalidEndpointError.
 */
export async function logIn(
  endpoint: string | Endpoint,
  token: string,
  options: LoginOptions = {},
): Promise<Credential> {
  checkCall({ endpoint: addressCheck, token: text, options: signalOptions }, endpoint, token, options);
  const at = endpointOf(endpoint);
  const { material, clusterName } = await certificateByToken(at, token, A_PERSON, {
    ...options,
    now: new SystemClock().wall(),
  });
  const { domain, certificate } = material;
  const named = identityIn(new X509Certificate(certificate).toLegacyObject(), domain);
  return { ...material, clusterName, user: named?.kind === 'user' ? named.user : '', endpoints: [formatEndpoint(at)] };
}

/** The same credential with a new certificate and key. Rejects as {@link logIn} does. */
export async function renewLogin(
  endpoint: Endpoint,
  credential: Credential,
  options: LoginOptions = {},
): Promise<Credential> {
  const terms = { ...options, now: new SystemClock().wall() };
  const { material } = await renewedCertificate(endpoint, credential, A_PERSON, terms);
  return { ...credential, ...material };
}

/** When the certificate of the credential ends, in milliseconds since 1970, and whether half of its time is over. */
export function endOf({ certificate }: Pick<Credential, 'certificate'>): {
  readonly endsAt: number;
  readonly isHalfOver: boolean;
} {
  const { validFrom, validTo } = new X509Certificate(certificate);
  const [from, to] = [Date.parse(validFrom), Date.parse(validTo)];
  return { endsAt: to, isHalfOver: new SystemClock().wall() > (from + to) / 2 };
}

export type SeenCluster =
  /** `silence`: why nobody answers; undefined when somebody does, without TLS. */
  | { readonly kind: 'notSecured'; readonly silence: string | undefined }
  /** `credential`: the one in the user's folder, if there is one for this cluster. `hasOwnAuthority`: by certificates of an authority of the user's own. */
  | {
      readonly kind: 'secured';
      readonly credential: StoredCredential | undefined;
      readonly hasOwnAuthority: boolean;
      /**
       * Whether the authority of the credential still counts there. `exchanging`: another one is about to take its place, so the credential should be renewed.
       * `exchanged`: it no longer counts.
       */
      readonly authority: 'valid' | 'exchanging' | 'exchanged';
    };

/** Which of the user's credentials is for the node there. Nothing is shown to it. */
export async function findCredential(endpoint: string | Endpoint, options: LoginOptions = {}): Promise<SeenCluster> {
  try {
    const { domain, chain } = await shownNode(endpointOf(endpoint), options.signal);
    const { credentials } = readCredentials();
    const credential = credentials.find((one) => domain !== undefined && one.domain === domain);
    const authority = credential === undefined ? 'valid' : standingOf(credential, chain);
    return { kind: 'secured', credential, hasOwnAuthority: domain === undefined, authority };
  } catch (error) {
    if (error instanceof NodeNotReachedError)
      return { kind: 'notSecured', silence: error.hasAnswered ? undefined : error.message };
    throw error;
  }
}

/** Another authority is about to take the place of that of the credential, as the node there shows. */
export async function isExchanging(at: Endpoint, credential: Credential, signal: AbortSignal): Promise<boolean> {
  const { domain, chain } = await shownNode(at, signal);
  return domain === credential.domain && standingOf(credential, chain) === 'exchanging';
}

/** `chain`: of a node, which leads to the former authority as long as that counts. */
function standingOf(
  { certificate, authorities }: Credential,
  chain: readonly string[],
): Extract<SeenCluster, { kind: 'secured' }>['authority'] {
  // The oldest comes first.
  const [own, shown] = [certificate, chain[0] ?? ''].map((one) =>
    authorities.indexOf(signerOf(one, authorities) ?? ''),
  );
  if (shown === own) return 'valid';
  if (chain.includes(authorities[own ?? -1] ?? '')) return 'exchanging';
  return shown !== undefined && own !== undefined && shown >= 0 && shown < own ? 'valid' : 'exchanged';
}

function endpointOf(endpoint: string | Endpoint): Endpoint {
  const parsed = typeof endpoint === 'string' ? parseEndpoint(endpoint, MANAGEMENT_PORT) : endpoint;
  if (parsed === undefined || parsed.port === 0) throw new InvalidEndpointError(noEndpoint(endpoint));
  return parsed;
}
