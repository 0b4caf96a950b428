/** `funkctl login` and `logout`: store and delete this machine's credential for a secured cluster. */
import { existsSync } from 'node:fs';
import {
  type Credential,
  logIn,
  MANAGEMENT_PORT,
  NodeNotReachedError,
  WrongAuthorityError,
} from '../../../src/client.ts';
import { credentialExpiry } from '../../../src/client/login.ts';
import { deleteCredential, keptPath, readCredentials, storeCredential } from '../../../src/io/tls/credential-file.ts';
import { readUserFile, SECRET_BYTES_MAX } from '../../../src/io/user-file.ts';
import type { Endpoint } from '../../../src/model/endpoint.ts';
import { ownAddresses } from '../connection.ts';
import { EXIT_REFUSED, EXIT_UNREACHABLE, EXIT_USAGE, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine } from '../output.ts';
import { promptSecret, readSecretInput } from '../secret-input.ts';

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
