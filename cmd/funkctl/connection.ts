/**
 * Connects to a node. If `--endpoint` is given, it uses that address. Otherwise it tries, in order, a node on this
 * machine at the default port, the nodes in the cluster that the user is logged in to, and the first responsive node
 * that mDNS finds in the named cluster.
 */
import { lookup } from 'node:dns/promises';
import {
  CallRefusedError,
  MANAGEMENT_PORT,
  type ManagementClient,
  type NodeStatus,
  PORT_NAMES,
  portKindAt,
  UnreachableError,
  WrongClusterError,
} from '../../src/client.ts';
import { TurnedAwayError, UnverifiedServerError } from '../../src/client/client-errors.ts';
import { probeTcp } from '../../src/io/transport/tcp-probe.ts';
import { readCredentials } from '../../src/io/tls/credential-file.ts';
import { candidates, chooseInterface, thisHost } from '../../src/config/host-interface.ts';
import { type Endpoint, formatEndpoint, parseEndpoint } from '../../src/model/endpoint.ts';
import { TAG_EP_MANAGEMENT } from '../../src/model/gossip/tags.ts';
import { shellOperand, shellWord } from '../../src/model/text/printed-text.ts';
import { formatList } from '../../src/model/text/lists.ts';
import { explainNoLeader } from './elections.ts';
import { EXIT_REFUSED, EXIT_UNREACHABLE, EXIT_USAGE, ExitError, exitCodeOf } from './exit-codes.ts';
import { rememberNodes } from './known-nodes.ts';
import type { GlobalOptions } from './options.ts';
import { printable, printNotice } from './output.ts';
import { connectAt, NoCredentialError } from './secured-connection.ts';

/** The cluster name to use when `--cluster-name` is not given. */
export const DEFAULT_CLUSTER_NAME = 'clusterfunk';
/**
 * The timeout for a node on this machine, which is long enough even for a busy node. If nothing is listening, the
 * connection is refused immediately.
 */
const LOCAL_TIMEOUT_MS = 5_000;
const CONNECT_TIMEOUT_MS = 3_000;
const PROBE_TIMEOUT_MS = 500;
/** The duration of an mDNS search. clusterfunk uses the same value. */
const MDNS_SEARCH_MS = 1_000;
/** The maximum number of mDNS-discovered nodes to try concurrently. */
const CANDIDATES_MAX = 8;
/** The nodes of a cluster usually fail for the same reason, so only this many are reported. */
const REASONS_MAX = 3;

/**
 * The node was removed from its cluster, so its state is stale. Such a node is skipped unless `--endpoint` selects it.
 */
class RemovedNodeError extends Error {
  constructor(nodeId: string, clusterName: string) {
    const add = `funkctl --cluster-name ${shellWord(clusterName)} node add ${shellOperand(nodeId)}`;
    super(printable(`node ${nodeId} was removed from its cluster: stop it, or add it back with "${add}"`));
  }
}

/** The node's cluster has stopped for another one. Such a node is used only if no other responds. */
class StoppedClusterError extends Error {
  readonly address: string;

  constructor(address: string) {
    super(`the cluster of the node at ${address} has stopped`);
    this.address = address;
  }
}

/** The search ended without a usable node. */
class NotFoundError extends ExitError {
  constructor(what: string, options?: ErrorOptions) {
    super(EXIT_UNREACHABLE, what, options);
  }
}

type Work<T> = (client: ManagementClient) => Promise<T>;

/** Runs `work` with a connection to a node, and closes the connection afterward. */
export async function withNode<T>(options: GlobalOptions, work: Work<T>): Promise<T> {
  return await runAndClose(await connect(options, { mayGuess: false }), work);
}

/**
 * Like `withNode`, but falls back to the only cluster on this machine. It is only for commands that describe a
 * cluster, because a change or a health check must never reach a cluster that the user did not mean.
 */
export async function withNodeOrOnlyCluster<T>(options: GlobalOptions, work: Work<T>): Promise<T> {
  return await runAndClose(await connect(options, { mayGuess: true }), work);
}

export async function runAndClose<T>(client: ManagementClient, work: Work<T>): Promise<T> {
  try {
    const result = await work(client);
    await rememberNodes(client);
    return result;
  } catch (error) {
    // A node's other gRPC ports accept connections, but do not implement these calls.
    if (isUnknownCall(error)) throw (await explainWrongPort(client.address, error)) ?? error;
    throw (await explainNoLeader(client, error)) ?? error;
  } finally {
    client.close();
  }
}

/** Returns true if a node has refused a call because it has no leader, which it needs to check credentials. */
export function isLeaderless(error: unknown): error is CallRefusedError {
  return error instanceof CallRefusedError && error.reason === 'FUNK_NO_LEADER';
}

function isUnknownCall(error: unknown): boolean {
  if (error instanceof CallRefusedError) return error.status === 'UNIMPLEMENTED';
  return error instanceof UnreachableError && error.message.includes('UNIMPLEMENTED');
}

async function connect(
  options: GlobalOptions,
  { mayGuess }: { readonly mayGuess: boolean },
): Promise<ManagementClient> {
  if (options.endpoint !== undefined) return await connectToEndpoint(options.endpoint, options);
  const failures: unknown[] = [];
  return await search(options, mayGuess, failures).catch((error: unknown) => {
    const stopped = failures.find((failure) => failure instanceof StoppedClusterError);
    if (stopped !== undefined) return connectAndVerify(stopped.address, options, { timeoutMs: options.timeoutMs });
    throw error instanceof NotFoundError ? (explainUnusable(failures, error) ?? error) : error;
  });
}

/** Reports the nodes that were found but could not be used, because advice on how to find one would mislead. */
function explainUnusable(failures: readonly unknown[], cause: unknown): ExitError | undefined {
  const unusable = failures.filter(isUnusable);
  if (unusable.length === 0) return undefined;
  const reasons = [...new Set(unusable.map(({ message }) => message))];
  return new ExitError(EXIT_UNREACHABLE, reasons.slice(0, REASONS_MAX).join('; '), { cause });
}

/** Returns true if a server responded, but it could not be verified, rejected this client, or was removed. */
function isUnusable(error: unknown): error is Error {
  return [UnverifiedServerError, TurnedAwayError, CallRefusedError, NoCredentialError, RemovedNodeError].some(
    (kind) => error instanceof kind && !isUnknownCall(error),
  );
}

/** Finds a node without `--endpoint`. It adds the error of every failed attempt to `failures`. */
async function search(options: GlobalOptions, mayGuess: boolean, failures: unknown[]): Promise<ManagementClient> {
  const local = await connectLocal(options, failures);
  if (typeof local !== 'string' && !(local instanceof Error)) return local;
  const stored = storedEndpoints(options.clusterName);
  // A local node without a leader says more about the cluster than a stored address that does not respond.
  const logged = await connectToFirst(stored, options, failures).catch((error: unknown) => {
    throw isLeaderless(local) ? local : error;
  });
  if (logged !== undefined) {
    if (mayGuess || options.clusterName !== undefined || !(await hasOtherLocalCluster(logged))) return logged;
    logged.close();
    throw new ExitError(
      EXIT_USAGE,
      `no node is running on this machine, and your credential leads to another cluster at ${logged.address}: ` +
        'to use that cluster, name it with --cluster-name or --endpoint',
    );
  }
  if (local instanceof NoCredentialError) throw local;
  if (!options.zeroconf) throw local instanceof Error ? local : noNodeError(local);
  let isAnotherMeant = stored.length > 0;
  // The first node found is usually sufficient. If it does not respond, search again until the timeout.
  for (const until of ['first', 'timeout'] as const) {
    const { searchMdns: look } = await import('./mdns.ts');
    const clusterName = options.clusterName ?? DEFAULT_CLUSTER_NAME;
    const found = await look(options, { forMs: MDNS_SEARCH_MS, wanted: { clusterName }, until }).catch(
      (error: unknown) => {
        if (!(error instanceof ExitError) || error.exitCode === EXIT_USAGE) throw error;
        throw local instanceof Error ? local : noNodeError(`${local}, and ${error.message}`, error);
      },
    );
    const candidates = found.slice(0, CANDIDATES_MAX).map(({ endpoint }) => endpoint);
    const client = await connectToFirst(candidates, options, failures);
    if (client !== undefined) return client;
    if (found.length === 0) break;
    isAnotherMeant = true;
  }
  if (local instanceof Error) throw local;
  const name = options.clusterName ?? DEFAULT_CLUSTER_NAME;
  const tried = `${local}, and mDNS found no reachable node of cluster "${name}"`;
  if (options.clusterName !== undefined) throw noNodeError(tried);
  return await searchOtherClusters(options, tried, mayGuess && !isAnotherMeant, failures);
}

/**
 * Connects to the only cluster that has nodes on this machine if `mayGuess` is set. Otherwise, it throws an error that
 * names the clusters to choose from.
 */
async function searchOtherClusters(
  options: GlobalOptions,
  tried: string,
  mayGuess: boolean,
  failures: unknown[],
): Promise<ManagementClient> {
  const { searchClusters } = await import('./mdns.ts');
  const nodes = await searchClusters(options, MDNS_SEARCH_MS);
  const addresses = ownAddresses(options.interface);
  const local = nodes.filter(({ endpoint }) => addresses.includes(endpoint.host));
  const [clusterName, ...others] = new Set(local.map((node) => node.clusterName));
  if (mayGuess && clusterName !== undefined && others.length === 0) {
    const endpoints = local.slice(0, CANDIDATES_MAX).map(({ endpoint }) => endpoint);
    const client = await connectToFirst(endpoints, { ...options, clusterName }, failures);
    if (client !== undefined) {
      printNotice(`using cluster "${printable(clusterName)}", the only one that mDNS found on this machine`);
      return client;
    }
  }
  const names = [...new Set(nodes.map((node) => `"${printable(node.clusterName)}"`))];
  if (names.length === 0) throw noNodeError(tried);
  const found = formatList(names, CANDIDATES_MAX);
  if (local.length === 0 && !failures.some((failure) => failure instanceof WrongClusterError))
    throw new NotFoundError(
      `no node is running on this machine: start it. mDNS found ${found} on other machines; to use one of their nodes, choose a cluster with --cluster-name`,
    );
  throw new NotFoundError(`${tried}, but it found ${found}: choose a cluster with --cluster-name`);
}

/**
 * Connects to a node on this machine at the default port, trying the loopback address and the addresses that a node
 * would select automatically. All addresses are tried concurrently, but the first one in the list that responds is
 * used, so that every command reaches the same node. Loopback comes first only for a node that runs there. On failure,
 * it returns a string that describes what was tried, or an error if it found a node that requires a credential,
 * cannot check one, or is frozen.
 */
async function connectLocal(options: GlobalOptions, failures: unknown[]): Promise<ManagementClient | Error | string> {
  const endpoints = ownAddresses(options.interface).map((host) => ({ host, port: MANAGEMENT_PORT }));
  const startedAt = performance.now();
  const tries = endpoints.map((endpoint) => connectAndVerify(endpoint, options, { timeoutMs: LOCAL_TIMEOUT_MS }));
  const results = await Promise.allSettled(tries);
  const clients = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
  // With --interface, a node on another interface must not stand in for the one that was asked for.
  const mayMislead = clients.length > 1 || options.interface !== undefined;
  const found = mayMislead && (await isAlsoOnLoopback(clients[0])) ? clients[1] : clients[0];
  if (found !== undefined) {
    closeOthers(tries, found);
    return found;
  }
  for (const client of clients) client.close();
  const reasons: readonly unknown[] = results.flatMap((one) => (one.status === 'rejected' ? [one.reason] : []));
  // An unreadable --ca-file fails in the same way at every address.
  const misuse = reasons.find((reason) => exitCodeOf(reason) === EXIT_USAGE);
  if (misuse instanceof ExitError) throw misuse;
  failures.push(...reasons);
  const closed = reasons.find((reason) => reason instanceof NoCredentialError);
  if (closed !== undefined && options.clusterName === undefined) return closed;
  const leaderless = reasons.find(isLeaderless);
  if (leaderless !== undefined) return leaderless;
  const others = reasons.flatMap((reason) => (reason instanceof WrongClusterError ? [reason.message] : []));
  if (others.length > 0) return others.join(', ');
  const hasTimedOut = performance.now() - startedAt >= CONNECT_TIMEOUT_MS && !reasons.some(isUnusable);
  const frozen = hasTimedOut ? await explainFrozen(endpoints) : undefined;
  return frozen ?? `no node responds at ${endpoints.map(formatEndpoint).join(' or ')}`;
}

/** Beside a frozen node, the usual command would start a second one, with other ports and a new data directory. */
async function explainFrozen(endpoints: readonly Endpoint[]): Promise<ExitError | undefined> {
  const states = await Promise.all(
    endpoints.map((endpoint) => probeTcp(endpoint, AbortSignal.timeout(PROBE_TIMEOUT_MS))),
  );
  const open = endpoints[states.indexOf('open')];
  const advice = 'resume its process, or kill it before you start the node again';
  return (
    open &&
    new ExitError(
      EXIT_UNREACHABLE,
      `the node on this machine is accepting connections at ${formatEndpoint(open)} but not responding: ${advice}`,
    )
  );
}

/** Returns true if the client is connected through loopback to a node that runs on another address. */
async function isAlsoOnLoopback(client: ManagementClient | undefined): Promise<boolean> {
  if (client?.address.startsWith('127.') !== true) return false;
  const response = await client.status({ timeoutMs: LOCAL_TIMEOUT_MS }).catch(() => undefined);
  const published = response?.status.endpoints[TAG_EP_MANAGEMENT] ?? client.address;
  return published !== client.address;
}

/**
 * Returns the loopback address and the local addresses that a node might use. With `--interface`, only that interface's
 * address is added.
 */
export function ownAddresses(option: string | undefined): readonly string[] {
  const host = thisHost();
  const chosen = option === undefined ? candidates(host) : [chooseInterface(option, host)];
  const addresses = chosen.flatMap((one) => (typeof one === 'string' ? [] : [one.address]));
  return [...new Set(['127.0.0.1', ...addresses])];
}

/**
 * Connects to the node given by `--endpoint`. With `--cluster-name`, the node must belong to that cluster, so that no
 * command is sent to the wrong cluster.
 */
async function connectToEndpoint(endpoint: string, options: GlobalOptions): Promise<ManagementClient> {
  const { clusterName, timeoutMs } = options;
  const client = await connectAt(endpoint, options, { timeoutMs }).catch(async (error: unknown) => {
    // Check for a wrong port first, because logging in works only on the management port.
    if (error instanceof NoCredentialError) throw (await explainWrongPort(endpoint, error)) ?? error;
    if (!(error instanceof UnreachableError)) throw error;
    throw (await explainUnknownHost(endpoint, error)) ?? (await explainWrongPort(endpoint, error)) ?? error;
  });
  if (clusterName === undefined) return client;
  try {
    const { clusterName: theirs } = await identifyCluster(client);
    if (theirs === clusterName) return client;
    const what = `${client.address} is a node of cluster "${printable(theirs)}", but --cluster-name is "${clusterName}"`;
    throw new ExitError(EXIT_REFUSED, `${what}: nothing was sent`);
  } catch (error) {
    client.close();
    throw error;
  }
}

/** Detects the mistake of passing a node ID as the address. Returns undefined if the host name resolves. */
async function explainUnknownHost(endpoint: string, cause: unknown): Promise<ExitError | undefined> {
  const host = parseEndpoint(endpoint, MANAGEMENT_PORT)?.host ?? '';
  const isResolvable = await lookup(host).then(
    () => true,
    () => false,
  );
  if (isResolvable) return undefined;
  const what = `host ${printable(host)} cannot be resolved: --endpoint takes the address of a node, not its id`;
  return new ExitError(EXIT_UNREACHABLE, what, { cause });
}

/** Detects the mistake of passing one of a node's other ports. Returns undefined if the port is not one of them. */
async function explainWrongPort(endpoint: string, cause: unknown): Promise<ExitError | undefined> {
  const at = parseEndpoint(endpoint, MANAGEMENT_PORT);
  const kind = at && (await portKindAt(at));
  if (kind === undefined || kind === 'management') return undefined;
  const advice = `the management port is ${MANAGEMENT_PORT} by default, and the node prints it when it starts`;
  return new ExitError(EXIT_UNREACHABLE, `${endpoint} is ${PORT_NAMES[kind]}: ${advice}`, { cause });
}

/**
 * Returns the endpoints stored with the user's credential for the named cluster. If no name is given and the user has
 * only one credential, that credential is used.
 */
function storedEndpoints(clusterName: string | undefined): readonly string[] {
  const { credentials } = readCredentials();
  if (clusterName === undefined && credentials.length === 1) return credentials[0]?.endpoints ?? [];
  const name = clusterName ?? DEFAULT_CLUSTER_NAME;
  return credentials.filter((one) => one.clusterName === name).flatMap(({ endpoints }) => endpoints);
}

/** A command that is meant for a stopped development cluster must not reach production instead. */
async function hasOtherLocalCluster({ credentials }: ManagementClient): Promise<boolean> {
  const { credentialsFor, directoriesBelow } = await import('../../src/io/offline/local-directories.ts');
  const directories = directoriesBelow(thisHost().stateHome);
  return directories.length > 0 && !credentialsFor(directories).some(({ domain }) => domain === credentials?.domain);
}

async function connectToFirst(
  candidates: readonly (string | Endpoint)[],
  options: GlobalOptions,
  failures: unknown[],
): Promise<ManagementClient | undefined> {
  const aborter = new AbortController();
  const { timeoutMs } = options;
  const tries = candidates.map((candidate) =>
    connectAndVerify(candidate, options, { timeoutMs, signal: aborter.signal }, { isOneOfMany: true }),
  );
  try {
    const first = await Promise.any(tries);
    closeOthers(tries, first);
    return first;
  } catch (error) {
    const errors: readonly unknown[] = error instanceof AggregateError ? error.errors : [];
    const refusal = errors.find(isLeaderless) ?? errors.find((one) => one instanceof NoCredentialError);
    if (refusal !== undefined) throw refusal;
    failures.push(...errors);
    return undefined;
  } finally {
    aborter.abort(new Error('another node responded first'));
  }
}

interface CallLimits {
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
}

/**
 * Connects and checks the node's status, because the address may belong to another program or to a node in another
 * cluster. With `isOneOfMany`, a restored copy that runs beside its original and a stopped cluster are rejected too.
 */
async function connectAndVerify(
  address: string | Endpoint,
  options: GlobalOptions,
  limits: CallLimits,
  { isOneOfMany = false } = {},
): Promise<ManagementClient> {
  const client = await connectAt(address, options, {
    ...limits,
    timeoutMs: options.timeoutMs,
    connectTimeoutMs: Math.min(limits.timeoutMs, CONNECT_TIMEOUT_MS),
  });
  try {
    const { clusterName, nodeId, isRemoved, isBesideOriginal, hasStopped } = await identifyCluster(client, limits);
    if (isOneOfMany && isBesideOriginal) throw new WrongClusterError(`${client.address} is a node of a restored copy`);
    if (isRemoved) throw new RemovedNodeError(nodeId ?? '', clusterName);
    if (options.clusterName !== undefined && clusterName !== options.clusterName)
      throw new WrongClusterError(`${client.address} is a node of cluster "${printable(clusterName)}"`);
    if (isOneOfMany && hasStopped) throw new StoppedClusterError(client.address);
    return client;
  } catch (error) {
    client.close();
    throw error;
  }
}

/**
 * Returns the cluster name from the node's status, or from the credential if the user is not allowed to read the
 * status.
 */
async function identifyCluster(
  client: ManagementClient,
  limits?: CallLimits,
): Promise<Pick<NodeStatus, 'clusterName'> & Partial<NodeStatus>> {
  try {
    return (await client.status(limits)).status;
  } catch (error) {
    if (!(error instanceof CallRefusedError)) throw error;
    const { credentials = {}, address } = client;
    if (error.status === 'UNAUTHENTICATED')
      throw new NoCredentialError(`${address}: ${printable(error.message)}`, { cause: error });
    if (error.status !== 'PERMISSION_DENIED') throw error;
    return { clusterName: 'clusterName' in credentials ? String(credentials.clusterName) : 'unknown' };
  }
}

function closeOthers(tries: readonly Promise<ManagementClient>[], chosen: ManagementClient): void {
  for (const attempt of tries) {
    attempt.then(
      (client) => client === chosen || client.close(),
      () => undefined,
    );
  }
}

function noNodeError(what: string, cause?: unknown): ExitError {
  const advice =
    'start a node on this machine, or set --endpoint host:port (or FUNKCTL_ENDPOINT) to the management address that a node printed at startup';
  const isNew = readCredentials().credentials.length === 0;
  const login = isNew
    ? '. For a secured cluster, log in once with "funkctl --endpoint HOST login" and a token; later commands then find the cluster automatically'
    : '';
  return new NotFoundError(`${what}; ${advice}${login}`, { cause });
}
