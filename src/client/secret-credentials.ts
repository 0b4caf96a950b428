/** Gives a client that has the cluster's secret a certificate for `root`, without contacting the cluster. */
import { checkCall, InvalidArgumentError, text } from '../base/arguments.ts';
import {
  environmentSecrets,
  misnamedSecretProblem,
  parseSecrets,
  SECRET_FORM,
  type Secrets,
} from '../io/cluster-secret.ts';
import { SystemClock } from '../io/system-clock.ts';
import {
  type CertificateRequest,
  issueCertificate,
  newKeyPair,
  SECRET_CA_VALIDITY,
} from '../io/tls/certificate-authority.ts';
import { parseCertificateIdentity } from '../io/tls/identity-directory.ts';
import { deriveTrust } from '../io/tls/secret-trust.ts';
import type { TlsMaterial } from '../io/tls/tls-identity.ts';
import { isSecretHolder } from '../model/security/identity.ts';
import type { ClusterCredentials } from './client-options.ts';

type Validity = Pick<CertificateRequest, 'now' | 'lifetimeMs'>;

/**
 * A client's key exists only in the memory of a process that also has the secret, so it needs no renewal. Its
 * certificate does not depend on the clock, which may be wrong when the process starts.
 */
const IN_MEMORY: Validity = {
  now: SECRET_CA_VALIDITY.startsAt,
  lifetimeMs: SECRET_CA_VALIDITY.endsAt - SECRET_CA_VALIDITY.startsAt,
};

/** The credentials for the environment's last secrets. Deriving them takes milliseconds, and reconnecting is common. */
const cached: Map<string, ClusterCredentials> = new Map();

/**
 * Returns `root`'s credentials for the cluster that has this secret. Pass them to a client as `credentials` if the
 * secret is not in `FUNKNODE_SECRET` or `FUNKNODE_SECRET_FILE`, which clients read by default. Never store them.
 * @throws {InvalidArgumentError} if the secret is too short or malformed.
 */
export function secretCredentials(secret: string): ClusterCredentials {
  checkCall({ secret: text }, secret);
  const secrets = parseSecrets(secret);
  if (typeof secrets === 'string') throw new InvalidArgumentError(`the value is not ${SECRET_FORM} (${secrets})`);
  return rootCredentials(secrets, IN_MEMORY);
}

/**
 * Returns the credentials for the secret in the environment, if there is one.
 * @throws {InvalidArgumentError} if the secret cannot be used.
 */
export function defaultCredentials(): ClusterCredentials | undefined {
  const secrets = readEnvironment();
  if (secrets === undefined) return undefined;
  const credentials = cached.get(secrets.join()) ?? rootCredentials(secrets, IN_MEMORY);
  cached.clear();
  cached.set(secrets.join(), credentials);
  return credentials;
}

/** Like {@link defaultCredentials}, but the certificate has the usual lifetime, so it can be written to a file. */
export function exportableCredentials(): TlsMaterial | undefined {
  const secrets = readEnvironment();
  return secrets && rootCredentials(secrets, { now: new SystemClock().wall() });
}

/** Returns `options` with the default credentials, unless it has its own. */
export function withDefaultCredentials<Options extends { readonly credentials?: ClusterCredentials }>(
  options: Options,
): Options {
  const credentials = options.credentials ?? defaultCredentials();
  return { ...options, ...(credentials && { credentials }) };
}

export function isFromSecret(credentials: Partial<ClusterCredentials> | undefined): boolean {
  return isSecretHolder(parseCertificateIdentity(credentials?.certificate ?? ''));
}

function readEnvironment(): Secrets | undefined {
  const secrets = environmentSecrets(process.env) ?? misnamedSecretProblem(process.env);
  if (typeof secrets === 'string') throw new InvalidArgumentError(secrets);
  return secrets;
}

function rootCredentials(secrets: Secrets, validity: Validity): TlsMaterial {
  const { authority, authorities, domain } = deriveTrust(secrets);
  const { privateKey: key, publicKey } = newKeyPair();
  const identity = { kind: 'user', domain, user: 'root' } as const;
  const certificate = issueCertificate(authority, { identity, publicKey, ...validity });
  return { certificate, key, authorities, domain };
}
