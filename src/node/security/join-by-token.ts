/**
 * Joins a secured cluster with a token. It finds one of the cluster's nodes through `--join` or mDNS and requests a
 * certificate from it, retrying until a node responds.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { backoffMs } from '../../base/backoff.ts';
import { CallRefusedError } from '../../client/client-errors.ts';
import {
  certificateByToken,
  type CertificateSubject,
  type IssuedCertificate,
} from '../../client/certificate-request.ts';
import { ConfigError } from '../../config/config-error.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import { SystemRandom } from '../../io/system-random.ts';
import { NodeNotReachedError, WrongAuthorityError } from '../../io/tls/presented-ca.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { browse } from '../../servers/discovery/browse.ts';
import { thisHost } from '../../config/host-interface.ts';
import { alternativeAddresses } from '../../config/peer-network.ts';
import { resolveAddresses } from '../join-addresses.ts';

const RETRY_MIN_MS = 500;
const RETRY_MAX_MS = 10_000;
const SEARCH_MS = 1_500;
/** The name in mDNS queries of a node whose ID is not configured. */
const JOINING_NODE = 'joining';
/** The gRPC statuses that are not worth retrying. */
const FINAL: readonly string[] = ['UNAUTHENTICATED', 'PERMISSION_DENIED', 'INVALID_ARGUMENT', 'UNIMPLEMENTED'];

export interface TokenJoin {
  readonly config: NodeConfig;
  readonly token: string;
  readonly subject: CertificateSubject;
  readonly logger: Logger;
  readonly now: () => number;
  readonly signal: AbortSignal;
  /** The gossip addresses that the node saved in a previous run. */
  readonly peers: readonly Endpoint[];
}

/**
 * Obtains a certificate with the token. Rejects with a {@link ConfigError} that explains why the cluster refused, or
 * with the signal's abort reason.
 */
export async function joinByToken(joinOptions: TokenJoin): Promise<IssuedCertificate> {
  const { config, logger, signal } = joinOptions;
  let logged = '';
  let isThorough = false;
  for (let retries = 0; ; retries++) {
    const { endpoints, failures } = await findJoinAddresses(config, isThorough, signal);
    const outcome = await requestFromEach([...endpoints, ...joinOptions.peers], joinOptions);
    if ('issued' in outcome) return outcome.issued;
    const reasons = [...failures, ...outcome.reasons.map(({ message }) => message)];
    const areAllWrong = reasons.length > 0 && outcome.reasons.length === reasons.length;
    if (!config.zeroconf && areAllWrong && outcome.reasons.every(isFinal))
      throw new ConfigError(reasons.map((reason) => `token: ${reason}`));
    const text =
      'no node in the cluster has issued a certificate to this node yet: ' +
      `${reasons.join('; ') || 'mDNS found no nodes: start another node with --zeroconf as well, or specify one with --join'}`;
    // Strip timestamps before comparing, because one of the reasons includes the current time and would otherwise be
    // logged on every attempt.
    const reason = text.replace(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, '');
    if (reason !== logged) logger.log('warn', 'security', { text });
    logged = reason;
    isThorough = true;
    const waitMs = backoffMs(retries, RETRY_MIN_MS, RETRY_MAX_MS);
    await sleep(waitMs, undefined, { signal }).catch(() => signal.throwIfAborted());
  }
}

function isFinal(reason: Error): boolean {
  return reason instanceof WrongAuthorityError && !reason.isByClock;
}

async function requestFromEach(
  endpoints: readonly Endpoint[],
  { token, subject, now, signal }: TokenJoin,
): Promise<{ readonly issued: IssuedCertificate } | { readonly reasons: readonly Error[] }> {
  const reasons: Error[] = [];
  for (const at of endpoints) {
    try {
      return { issued: await certificateByToken(at, token, subject, { now: now(), signal }) };
    } catch (error) {
      signal.throwIfAborted();
      if (error instanceof CallRefusedError) {
        if (FINAL.includes(error.status)) throw new ConfigError([`token: ${error.message}`]);
        reasons.push(new Error(`${formatEndpoint(at)}: ${error.message}`, { cause: error }));
      } else if (error instanceof NodeNotReachedError || error instanceof WrongAuthorityError) reasons.push(error);
      else throw error;
    }
  }
  return { reasons };
}

/**
 * Returns the addresses to try. If `isThorough` is true, it waits for all mDNS results instead of only the first. The
 * flag is set after the first attempt has failed.
 */
export async function findJoinAddresses(
  config: NodeConfig,
  isThorough: boolean,
  signal: AbortSignal,
): Promise<{ readonly endpoints: readonly Endpoint[]; readonly failures: readonly string[] }> {
  const { endpoints, failures } = await resolveAddresses(config);
  const found = config.zeroconf ? await discoverNodesByMdns(config, { isThorough, signal }) : [];
  return { endpoints: [...endpoints, ...found], failures };
}

/**
 * Returns the gossip addresses of the nodes that mDNS advertises under the cluster's name. Rejects with
 * `DiscoveryError` if mDNS cannot be used.
 */
export async function discoverNodesByMdns(
  config: NodeConfig,
  { isThorough, signal }: { readonly isThorough: boolean; readonly signal: AbortSignal },
): Promise<readonly Endpoint[]> {
  const { interface: on, clusterName, nodeId = JOINING_NODE } = config;
  const addresses = [on, ...alternativeAddresses(config, thisHost(), [])].map(({ address }) => address);
  const reach = on.chosenBy === 'option' ? 'own interface' : 'every interface';
  const found = await browse({
    interface: on,
    reach,
    forMs: SEARCH_MS,
    random: new SystemRandom(),
    clusterName,
    kind: 'serf',
    offer: { clusterName, nodeId, addresses },
    isEnough: (services) => !isThorough && services.length > 0,
    signal,
  });
  signal.throwIfAborted();
  return found.map(({ endpoint }) => endpoint);
}
