/**
 * Connects to a node with the appropriate credential. A credential given in the options takes precedence over the secret
 * in the environment, and that over one stored by `funkctl login` or by the cluster's first node.
 */
import {
  CallRefusedError,
  type ClusterCredentials,
  connectManagement,
  type ConnectOptions,
  MANAGEMENT_PORT,
  type ManagementClient,
  UnreachableError,
} from '../../src/client.ts';
import { credentialExpiry, findCredential, renewLogin, type SeenCluster } from '../../src/client/login.ts';
import { defaultCredentials } from '../../src/client/secret-credentials.ts';
import {
  CredentialFileError,
  readCredentials,
  type StoredCredential,
  writeCredential,
} from '../../src/io/tls/credential-file.ts';
import { unlessSecret } from '../../src/base/secret-text.ts';
import { withHosts } from '../../src/io/tls/secure-options.ts';
import { PEM_BYTES_MAX, readUserFile } from '../../src/io/user-file.ts';
import { type Endpoint, formatEndpoint, parseEndpoint } from '../../src/model/endpoint.ts';
import { reportsClock } from '../../src/io/tls/clock-text.ts';
import { formatDuration, formatExactDuration } from '../../src/model/text/durations.ts';
import { errorMessage } from '../../src/model/text/error-text.ts';
import { EXIT_REFUSED, EXIT_UNREACHABLE, EXIT_USAGE, ExitError } from './exit-codes.ts';
import type { GlobalOptions, TlsFiles } from './options.ts';
import { printable, printNotice } from './output.ts';
import { shellWord } from '../../src/model/text/printed-text.ts';

type SecuredCluster = Extract<SeenCluster, { kind: 'secured' }>;

const PROBE_TIMEOUT_MS = 3_000;
/** A connection depends on this probe, which takes two round trips. */
const FIRST_PROBE_TIMEOUT_MS = 5_000;
const RENEWAL_TIMEOUT_MS = 2_000;
/**
 * A failed renewal prints a warning if the certificate expires within this time, because renewal is then long overdue.
 */
const WARN_MS: number = 14 * 24 * 3_600_000;
const RECOVERY_ADVICE = 'if all credentials are lost, run "funknode recover admin DATA_DIR" on a voter\'s host';

/**
 * Thrown when the node belongs to a secured cluster, and either there is no valid local credential for it or it does
 * not respond. In this case, funkctl does not fall back to another node that happens to respond.
 */
export class NoCredentialError extends ExitError {
  constructor(what: string, options?: ErrorOptions & { readonly exitCode?: number }) {
    super(options?.exitCode ?? EXIT_REFUSED, what, options);
  }
}

/** Connects like `connectManagement`, using TLS if the cluster is secured. */
export async function connectAt(
  address: string | Endpoint,
  options: GlobalOptions,
  connectOptions: ConnectOptions,
): Promise<ManagementClient> {
  const at = typeof address === 'string' ? parseEndpoint(address, MANAGEMENT_PORT) : address;
  if (at === undefined) return await connectManagement(address, connectOptions);
  const { files, login } = options;
  const asUser = login && { login };
  const plain =
    asUser === undefined ? connectOptions : { ...connectOptions, credentials: { authorities: [], ...asUser } };
  if (files !== undefined) {
    const hosts = [at, parseEndpoint(files.endpoint ?? '', MANAGEMENT_PORT)].flatMap((one) => one?.host ?? []);
    const credentials = withHosts({ ...readTlsFiles(files), ...asUser }, hosts);
    return await connectManagement(at, { ...connectOptions, credentials });
  }
  const fromSecret = readSecretCredentials();
  if (fromSecret !== undefined)
    return await connectManagement(at, { ...connectOptions, credentials: { ...fromSecret, ...asUser } });
  const { credentials, damaged } = readCredentials();
  for (const problem of damaged) printNotice(`funkctl: ${printable(problem)}`);
  // A user without credentials most likely has an unsecured cluster, so connect directly instead of probing for TLS
  // first.
  if (credentials.length === 0) {
    return await connectManagement(at, plain).catch(async (error: unknown) => {
      const isRefused = error instanceof UnreachableError || error instanceof CallRefusedError;
      const seen = isRefused ? await probeCluster(at) : undefined;
      throw seen?.kind === 'secured' ? noCredential(at, seen, error) : error;
    });
  }
  const seen = await probeCluster(at, FIRST_PROBE_TIMEOUT_MS);
  if (seen.kind === 'notSecured') {
    refuseDowngrade(at, credentials, seen.silence);
    return await connectManagement(at, plain);
  }
  const { credential } = seen;
  if (credential === undefined) throw noCredential(at, seen);
  if (seen.authority === 'exchanged') throw rotatedCaError(credential, at);
  const { endsAt } = credentialExpiry(credential);
  if (endsAt < Date.now()) await requireAccepted(credential, at, connectOptions);
  const client = await connectManagement(at, { ...connectOptions, credentials: { ...credential, ...asUser } }).catch(
    (error: unknown) => {
      // Do not try other nodes, because they would reject the credential too. The error message explains what to do.
      throw error instanceof CallRefusedError ? new NoCredentialError(error.message, { cause: error }) : error;
    },
  );
  await renewIfDue(credential, at, seen.authority);
  return client;
}

/** An unusable secret is a usage error, which ends the search for a node. */
function readSecretCredentials(): ClusterCredentials | undefined {
  try {
    return defaultCredentials();
  } catch (error) {
    throw new ExitError(EXIT_USAGE, errorMessage(error), { cause: error });
  }
}

function probeCluster(at: Endpoint, timeoutMs = PROBE_TIMEOUT_MS): ReturnType<typeof findCredential> {
  return findCredential(at, { signal: AbortSignal.timeout(timeoutMs) }).catch((error: unknown) => {
    if (error instanceof Error && error.name === 'TimeoutError')
      return {
        kind: 'notSecured',
        silence: `${formatEndpoint(at)}: no response within ${formatExactDuration(timeoutMs)}`,
      };
    throw error;
  });
}

/**
 * Refuses to fall back to plaintext for a node that is known to be secured, because a man-in-the-middle attacker could
 * then impersonate the node and receive keys and values.
 */
function refuseDowngrade(at: Endpoint, credentials: readonly StoredCredential[], silence: string | undefined): void {
  const address = formatEndpoint(at);
  const known = credentials.find(({ endpoints }) => endpoints.includes(address));
  if (known === undefined || at.host === '127.0.0.1' || at.host === '::1') return;
  if (silence !== undefined) {
    const advice = `start the node, or set --endpoint to another node of cluster ${printable(known.clusterName)}`;
    throw new NoCredentialError(`${silence}: ${advice}`, { exitCode: EXIT_UNREACHABLE });
  }
  const what = `${address} does not respond over TLS, but ${known.path} lists it as a node of a secured cluster`;
  throw new NoCredentialError(
    `${what}: nothing was sent. The node may be at its connection limit, so try another. If it now belongs to another cluster, run "funkctl logout"`,
  );
}

function noCredential(at: Endpoint, { hasOwnCa, hasSecret }: SecuredCluster, cause?: unknown): NoCredentialError {
  const address = formatEndpoint(at);
  const what = `${address} is a node of a secured cluster for which you have no credential`;
  const login = `log in with "funkctl --endpoint ${shellWord(address)} login" and a token, which an administrator can create with "funkctl token create NAME"`;
  const advice = hasOwnCa
    ? "specify --ca-file, --cert-file and --key-file, with a certificate signed by the nodes' CA"
    : hasSecret
      ? `set FUNKNODE_SECRET or FUNKNODE_SECRET_FILE, or ${login}`
      : `${login}; ${RECOVERY_ADVICE}`;
  return new NoCredentialError(`${what}: ${advice}`, { cause });
}

/** The node decides whether a certificate has expired, because this machine's clock may be ahead. */
async function requireAccepted(credential: StoredCredential, at: Endpoint, options: ConnectOptions): Promise<void> {
  try {
    using client = await connectManagement(at, { ...options, credentials: credential });
    await client.status();
  } catch (cause) {
    if (!(cause instanceof CallRefusedError)) throw cause;
    if (reportsClock(cause.message)) throw new NoCredentialError(cause.message, { cause });
    if (cause.status === 'UNAUTHENTICATED') throw expiredCredentialError(credential, at);
  }
}

function expiredCredentialError({ path, user }: StoredCredential, at: Endpoint): NoCredentialError {
  const again = `log in again with "funkctl --endpoint ${shellWord(formatEndpoint(at))} login" and a new token`;
  const what = `the certificate for ${printable(user)} in ${path} has expired`;
  return new NoCredentialError(`${what}: ${again} from an administrator; ${RECOVERY_ADVICE}`);
}

function rotatedCaError({ path, clusterName }: StoredCredential, at: Endpoint): NoCredentialError {
  const what = `cluster ${printable(clusterName)} has rotated its CA, and your credential in ${path} was issued by the old one`;
  const again = `log in again with "funkctl --endpoint ${shellWord(formatEndpoint(at))} login" and a new token`;
  return new NoCredentialError(`${what}: ${again} from an administrator; ${RECOVERY_ADVICE}`);
}

/** Renews the credential when it is due, so that even occasional users never have to log in again. */
async function renewIfDue(
  credential: StoredCredential,
  at: Endpoint,
  authority: SecuredCluster['authority'],
): Promise<void> {
  const { endsAt, isHalfOver } = credentialExpiry(credential);
  const isRotating = authority === 'exchanging';
  if (!isHalfOver && !isRotating) return;
  try {
    writeCredential(
      await renewLogin(at, credential, { signal: AbortSignal.timeout(RENEWAL_TIMEOUT_MS) }),
      credential.path,
    );
  } catch (error) {
    const leftMs = endsAt - Date.now();
    if (leftMs > WARN_MS && !isRotating && !(error instanceof CredentialFileError)) return;
    const why = errorMessage(error);
    const ends = isRotating ? 'when the cluster drops its old CA' : `in ${formatDuration(leftMs)}`;
    printNotice(`funkctl: your certificate expires ${ends} and could not be renewed: ${printable(why)}`);
  }
}

function readTlsFiles({ caFile, certFile, keyFile, serverName }: TlsFiles): ClusterCredentials {
  if ((certFile === undefined) !== (keyFile === undefined))
    throw new ExitError(EXIT_USAGE, '--cert-file and --key-file must be used together');
  return {
    authorities: [readPemFile('--ca-file', caFile)],
    domain: undefined,
    ...(serverName !== undefined && { serverName: serverName.split(',').map((name) => name.trim()) }),
    ...(certFile !== undefined && { certificate: readPemFile('--cert-file', certFile) }),
    ...(keyFile !== undefined && { key: readPemFile('--key-file', keyFile) }),
  };
}

function readPemFile(option: string, path: string): string {
  const text = readUserFile(path, { bytesMax: PEM_BYTES_MAX });
  if (typeof text !== 'string') throw new ExitError(EXIT_USAGE, `${option}: ${unlessSecret(path)} ${text.problem}`);
  if (!text.includes('-----BEGIN ')) throw new ExitError(EXIT_USAGE, `${option}: ${path} is not a PEM file`);
  return text;
}
