/**
 * Resolves the `--join` addresses. If an address is the URL of a Raft endpoint, the node at that URL is queried for its
 * gossip address.
 */
import { isOnMachine } from '../config/host-interface.ts';
import type { NodeConfig } from '../config/node-config.ts';
import { isOwnName } from '../io/platform/own-names.ts';
import { gossipAddressAt } from '../io/transport/gossip-address.ts';
import {
  type Endpoint,
  formatEndpoint,
  isLoopback,
  isWildcard,
  parseEndpoint,
  sameEndpoint,
} from '../model/endpoint.ts';
import type { JoinName } from '../model/gossip/join-name.ts';
import type { NodeView } from '../model/node/node-view.ts';
import { otherInterfaceText } from '../model/text/waiting-text.ts';
import type { Logger } from '../model/ports/logger.ts';
import type { NodeHandle } from '../api/node-handle.ts';
import { errorMessage } from '../model/text/error-text.ts';
import { JoinRetrier } from '../servers/discovery/join-retrier.ts';
import { type NameService, type ResolvedJoin, resolveJoin, SYSTEM_NAMES } from '../servers/discovery/resolve-join.ts';

const URL_TEXT = /^https?:\/\/(.+)$/;

/** Keeps reporting the addresses to the node until it has joined. Returns a function that stops this. */
export function startJoinRetries(handle: NodeHandle, config: () => NodeConfig, logger: Logger): () => void {
  const retrier = new JoinRetrier(handle, config().join, logger, async () =>
    withOtherInterface(await resolveAddresses(config()), config(), handle.view()),
  );
  retrier.start();
  return () => retrier.stop();
}

/**
 * Reports a name that is this machine's address on another interface. The other nodes are given the same list, so they
 * look for this node there. A node that is not waiting is left alone, because it evidently works where it is.
 */
function withOtherInterface(resolved: ResolvedJoin, { endpoints }: NodeConfig, view: NodeView): ResolvedJoin {
  const { bind } = endpoints.serf;
  const isMember = (at: Endpoint): boolean => view.members.some(({ address }) => sameEndpoint(address, at));
  if (view.waiting === undefined || view.leader !== undefined || isWildcard(bind.host)) return resolved;
  if (resolved.endpoints.some((at) => sameEndpoint(at, bind))) return resolved;
  const isMisplaced = (at: Endpoint): boolean =>
    at.port === bind.port && !isLoopback(at.host) && !isMember(at) && isOnMachine(at.host);
  const listed = resolved.named.find(({ addresses }) => addresses.some(isMisplaced));
  const host = listed?.addresses.find(isMisplaced)?.host;
  if (listed === undefined || host === undefined) return resolved;
  const problem = otherInterfaceText(host, bind.host);
  return {
    ...resolved,
    failures: [...resolved.failures, `${listed.name}: ${problem}`],
    named: resolved.named.map((one) => (one === listed ? { ...one, problem } : one)),
  };
}

/** Resolves the addresses. It never rejects, and reports errors in `failures` instead. */
export async function resolveAddresses({ join: addresses, endpoints: own }: NodeConfig): Promise<ResolvedJoin> {
  const isOnNetwork = !isLoopback(own.serf.bind.host) && !isWildcard(own.serf.bind.host);
  // Gossip and Raft do not listen on the loopback address that the machine's own name may resolve to.
  const dialed = (host: string): string => (isOnNetwork && isOwnName(host) ? own.serf.bind.host : host);
  const names: NameService = { ...SYSTEM_NAMES, addresses: (host) => SYSTEM_NAMES.addresses(dialed(host)) };
  const urls = addresses.filter((address) => URL_TEXT.test(address));
  const [plain, fromUrls] = await Promise.all([
    resolveJoin(
      addresses.filter((address) => !URL_TEXT.test(address)),
      names,
    ),
    Promise.all(urls.map((url) => resolveRaftUrl(url, dialed))),
  ]);
  if (urls.length === 0) return plain;
  const found = fromUrls.flatMap(({ addresses: of }) => of);
  const endpoints = new Map([...plain.endpoints, ...found].map((at) => [formatEndpoint(at), at]));
  const failures = fromUrls.flatMap(({ name, problem }) => (problem === undefined ? [] : [`${name}: ${problem}`]));
  return {
    endpoints: [...endpoints.values()],
    failures: [...plain.failures, ...failures],
    named: [...plain.named, ...fromUrls],
  };
}

async function resolveRaftUrl(name: string, dialed: (host: string) => string): Promise<JoinName> {
  try {
    const raft = parseEndpoint(URL_TEXT.exec(name)?.[1] ?? '');
    if (raft === undefined) throw new Error('not http://host:port');
    const gossip = await gossipAddressAt({ ...raft, host: dialed(raft.host) });
    const { endpoints, failures } = await resolveJoin([formatEndpoint(gossip)]);
    if (failures[0] !== undefined) throw new Error(`failed to resolve the node's gossip address ${failures[0]}`);
    return { name, addresses: endpoints };
  } catch (error) {
    return { name, addresses: [], problem: errorMessage(error) };
  }
}
