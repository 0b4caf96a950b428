/** The commands for credentials and certificates. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  CallRefusedError,
  type Credential,
  logIn,
  MANAGEMENT_PORT,
  type ManagementClient,
  NodeNotReachedError,
  UnreachableError,
  WrongAuthorityError,
} from '../../../src/client.ts';
import { credentialExpiry } from '../../../src/client/login.ts';
import { makeDirectoryDurablySync, writeDurablySync } from '../../../src/io/storage/durable-files.ts';
import { deleteCredential, keptPath, readCredentials, storeCredential } from '../../../src/io/tls/credential-file.ts';
import { readUserFile, SECRET_BYTES_MAX } from '../../../src/io/user-file.ts';
import type { Endpoint } from '../../../src/model/endpoint.ts';
import { formatDuration } from '../../../src/model/text/durations.ts';
import { ownAddresses, withNode } from '../connection.ts';
import { EXIT_REFUSED, EXIT_UNREACHABLE, EXIT_USAGE, ExitError } from '../exit-codes.ts';
import { describeNodes, readMembers } from '../host-names.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printPairs } from '../output.ts';
import { promptSecret, readSecretInput } from '../secret-input.ts';
import { exportableCredentials, isFromSecret } from '../../../src/client/secret-credentials.ts';
import { errorMessage } from '../../../src/model/text/error-text.ts';

// `funkctl login` and `logout`: store and delete this machine's credential for a secured cluster.

/** The duration of an mDNS search. */
const MDNS_SEARCH_MS = 1_000;
/** The maximum number of mDNS-discovered nodes to try. */
const NODES_MAX = 32;

export async function login(given: string | undefined, options: GlobalOptions): Promise<void> {
  const token = await resolveToken(given);
  const credential = await requestCredential(token, options);
  const held = readCredentials().credentials.find(({ domain }) => domain === credential.domain);
  const path = storeCredential(credential);
  const { clusterName, user } = credential;
  const endsInMs = credentialExpiry(credential).endsAt - Date.now();
  if (options.json) return printJson({ clusterName, user, endsInMs, path });
  printLine(`Logged in to cluster ${printable(clusterName)} as ${printable(user)}. Your credential is in ${path}.`);
  if (held !== undefined && held.user !== user)
    printLine(`The credential for ${printable(held.user)} was kept: ${keptPath(held)}`);
}

export function logout({ clusterName, json }: GlobalOptions): void {
  const { credentials } = readCredentials();
  const found = credentials.filter((one) => clusterName === undefined || one.clusterName === clusterName);
  const [credential] = found;
  if (credential === undefined) {
    const where = clusterName === undefined ? '' : ` for cluster ${clusterName}`;
    throw new ExitError(EXIT_REFUSED, `you have no credential${where}`);
  }
  if (found.length > 1) {
    const names = found.map((one) => `${printable(one.clusterName)} (${one.path})`).join(', ');
    throw new ExitError(
      EXIT_USAGE,
      `you have several credentials: select one with --cluster-name, or delete its file: ${names}`,
    );
  }
  deleteCredential(credential);
  const { path, user } = credential;
  if (json) return printJson({ clusterName: credential.clusterName, user, path });
  printLine(`Logged out ${printable(user)} from cluster ${printable(credential.clusterName)} and deleted ${path}.`);
}

/**
 * Exchanges the token for a credential. Without `--endpoint`, it tries nodes on this machine and then nodes found by
 * mDNS. The token is sent only to a node in the cluster that issued it.
 */
async function requestCredential(token: string, options: GlobalOptions): Promise<Credential> {
  const signal = AbortSignal.timeout(options.timeoutMs);
  if (options.endpoint !== undefined) return await logIn(options.endpoint, token, { signal });
  for await (const endpoint of nodesNearby(options)) {
    try {
      return await logIn(endpoint, token, { signal });
    } catch (error) {
      if (!(error instanceof NodeNotReachedError || error instanceof WrongAuthorityError)) throw error;
    }
  }
  const what = 'could not find the cluster that issued this token on this machine or by mDNS';
  throw new ExitError(EXIT_UNREACHABLE, `${what}: specify a node's address with --endpoint`);
}

async function* nodesNearby(options: GlobalOptions): AsyncGenerator<Endpoint> {
  // The address is stored with the credential, so loopback, which other machines cannot use, comes last.
  const [loopback = '', ...others] = ownAddresses(options.interface);
  for (const host of [...others, loopback]) yield { host, port: MANAGEMENT_PORT };
  if (!options.zeroconf) return;
  const { searchMdns: searchForNodes } = await import('../mdns.ts');
  const found = await searchForNodes(options, { forMs: MDNS_SEARCH_MS, wanted: 'everything', until: 'timeout' }).catch(
    () => [],
  );
  // Instance names have the form `<cluster>_<kind>_<id>`.
  const nodes = found.filter(({ instance }) => instance.includes('_mgmt_'));
  for (const { endpoint } of nodes.slice(0, NODES_MAX)) yield endpoint;
}

async function resolveToken(given: string | undefined): Promise<string> {
  if (given === undefined && process.stdin.isTTY) return await promptSecret('Token');
  if (given === undefined || given === '-') return (await readSecretInput()).trim();
  if (given.trim().toLowerCase().startsWith('fnk1-')) return given;
  const text = readUserFile(given, { bytesMax: SECRET_BYTES_MAX });
  if (typeof text === 'string') return text.trim();
  // If the value is not a file name, it may be a secret, so it is not printed.
  throw new ExitError(
    EXIT_USAGE,
    existsSync(given)
      ? `--token: ${given} ${text.problem}`
      : '--token is neither a token (tokens start with "fnk1-") nor an existing file',
  );
}

/** `funkctl whoami`: shows the caller's identity, credential and permissions, and when the credential expires. */
export async function showCaller(options: GlobalOptions): Promise<void> {
  const [response, credentials] = await withNode(options, async (client) => [
    await client.whoAmI(),
    client.credentials,
  ]);
  if (options.json) return printJson(response);
  const { isEnforced, user, nodeId, shown, rights, roles, keys } = response;
  const certificate = shown === 'certificate' && !isFromSecret(credentials) ? credentials?.certificate : undefined;
  // The cluster reports the expiry time only for tokens.
  const endsInMs =
    certificate === undefined ? response.endsInMs : credentialExpiry({ certificate }).endsAt - Date.now();
  if (!isEnforced)
    return printLine(
      'This cluster is not secured: its own machines and --trusted-clients have full access, and others can read its status.',
    );
  const ends = endsInMs === 0 ? '' : `, which expires in ${formatDuration(endsInMs)}`;
  printPairs([
    nodeId === '' ? ['User', user === '' ? 'none' : printable(user)] : ['Node', printable(nodeId)],
    ['Credential', shown === 'none' ? 'none' : `a ${printable(shown)}${ends}`],
    ['Permissions', listed(rights)],
    ['Roles', listed(roles)],
    ['Keys', rights.includes('admin') ? 'all' : listed(keys)],
  ]);
}

function listed(texts: readonly string[]): string {
  return texts.length === 0 ? 'none' : texts.map(printable).join(', ');
}

/**
 * `funkctl certificate`: exports the user's credential as files for other programs, using the same file names as
 * cert-manager.
 */
export async function writeCertificate(directory: string, options: GlobalOptions): Promise<void> {
  // Connecting renews the certificate if renewal is due.
  const presented = await withNode(options, async (client) => {
    await client.whoAmI();
    return client.credentials;
  });
  const credential = isFromSecret(presented)
    ? exportableCredentials()
    : readCredentials().credentials.find(({ domain }) => domain !== undefined && domain === presented?.domain);
  if (credential === undefined)
    throw new ExitError(
      EXIT_REFUSED,
      'this cluster does not use the built-in CA, so there is no certificate to export',
    );
  const { certificate, key, authorities } = credential;
  const files = { 'ca.crt': authorities.join(''), 'tls.crt': certificate, 'tls.key': key };
  try {
    makeDirectoryDurablySync(directory);
    for (const [name, text] of Object.entries(files)) writeDurablySync(join(directory, name), text);
  } catch (error) {
    throw new ExitError(EXIT_REFUSED, `failed to write the certificate files: ${errorMessage(error)}`, {
      cause: error,
    });
  }
  const endsInMs = credentialExpiry(credential).endsAt - Date.now();
  if (options.json) return printJson({ folder: directory, files: Object.keys(files), endsInMs });
  printLine(
    `Wrote ${Object.keys(files).join(', ')} to ${directory}. The certificate expires in ${formatDuration(endsInMs)}.`,
  );
}

type Result = Awaited<ReturnType<ManagementClient['rotateCa']>>;

const POLL_INTERVAL_MS = 300;
/** The timeout for each phase. Nodes normally need about a second. */
const PHASE_TIMEOUT_MS = 60_000;
const TRANSIENT_REASONS: readonly string[] = [
  'FUNK_NO_LEADER',
  'FUNK_NOT_LEADER',
  'FUNK_LEADER_UNREACHABLE',
  'FUNK_OUTCOME_UNKNOWN',
];
const DONE: Readonly<Record<string, string>> = {
  trusting: 'All nodes trust both CAs.',
  signing: 'All nodes have a certificate from the new CA.',
  ended: 'The old CA is no longer trusted. Users who have not renewed their credential must log in again.',
};
const NOT_DONE: Readonly<Record<string, string>> = {
  trusting: 'do not trust the new CA yet',
  signing: 'do not have a certificate from the new CA yet',
  ended: 'still trust the old CA',
};
const NEXT_STEPS: readonly string[] = [
  'Users and programs still have credentials from the old CA, which remains trusted. funkctl renews a credential when it is used; run "funkctl certificate DIR" to renew exported files.',
  'When all credentials are renewed, remove the old CA: funkctl certificate rotate-ca --drop-old',
];

/**
 * `funkctl certificate rotate-ca`: rotates the cluster's CA in phases. Each phase starts when all live nodes are ready.
 * Rotates the CA. Each step opens a new connection, which also renews the current user's credential.
 */
export async function rotateCa(dropOldCa: boolean, options: GlobalOptions): Promise<void> {
  const say = (text: string): void => {
    if (!options.json) printLine(text);
  };
  let response = await step({}, options);
  for (let since = Date.now(); !isComplete(response, dropOldCa);) {
    const { phase, exchange, waitingFor } = response;
    if (waitingFor.length > 0 && Date.now() - since > PHASE_TIMEOUT_MS)
      throw notReady(phase, await locate(waitingFor, options));
    if (waitingFor.length > 0) await sleep(POLL_INTERVAL_MS);
    // The user's credential must be reissued by the new CA before the old CA is dropped.
    else if (phase === 'signing') await withNode(options, (client) => client.whoAmI());
    const next = await step({ exchange, dropsFormer: dropOldCa && phase === 'signing' }, options);
    if (next.phase !== phase) {
      say(DONE[phase] ?? phase);
      since = Date.now();
    }
    response = next;
  }
  if (options.json) return printJson(response);
  say(DONE[response.phase] ?? response.phase);
  if (response.away.length > 0)
    say(`These nodes are down and will need a token to rejoin: ${await locate(response.away, options)}`);
  if (response.phase === 'signing') for (const line of NEXT_STEPS) say(line);
}

function isComplete({ phase, waitingFor }: Result, dropOldCa: boolean): boolean {
  return waitingFor.length === 0 && phase === (dropOldCa ? 'ended' : 'signing');
}

/** Performs one step, and retries while the cluster elects a leader. This is safe because steps are idempotent. */
async function step(given: Parameters<ManagementClient['rotateCa']>[0], options: GlobalOptions): Promise<Result> {
  const hasStarted = given?.exchange !== undefined;
  for (const until = Date.now() + PHASE_TIMEOUT_MS; ; await sleep(POLL_INTERVAL_MS)) {
    try {
      return await withNode(options, (client) => client.rotateCa(given));
    } catch (error) {
      const isTransient =
        error instanceof CallRefusedError
          ? TRANSIENT_REASONS.includes(error.reason)
          : error instanceof UnreachableError && hasStarted;
      if (!isTransient || Date.now() > until) throw error;
    }
  }
}

function notReady(phase: string, nodes: string): ExitError {
  const what = `these nodes ${NOT_DONE[phase] ?? ''} (see their logs): ${nodes}`;
  return new ExitError(
    EXIT_REFUSED,
    `${what}. Wait for them (or stop or remove them), then repeat this command to continue; no progress is lost`,
  );
}

async function locate(nodes: readonly string[], options: GlobalOptions): Promise<string> {
  const described = describeNodes(nodes, await withNode(options, readMembers).catch(() => []));
  return described.map(printable).join(', ');
}

/** `funkctl secure`: performs the last step of securing a running cluster. */
export async function finishSecuring(options: GlobalOptions): Promise<void> {
  await withNode(options, (client) => client.finishSecuring());
  if (options.json) return printJson({ secured: true });
  printLine('The cluster is secured: its nodes now reject callers without a credential.');
}
