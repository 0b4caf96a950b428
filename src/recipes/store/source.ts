/** Specifies where the store is and how to connect to it. */
import { existsSync } from 'node:fs';
import { mayContainSecret } from '../../base/secret-text.ts';
import { findHost } from '../../api/node-host.ts';
import {
  callback,
  type Check,
  either,
  InvalidArgumentError,
  isObject,
  isText,
  listOf,
  optional,
  text,
} from '../../base/arguments.ts';
import { FunkError } from '../../base/errors.ts';
import { optionsWithCredentials, password } from '../../client/client-arguments.ts';
import type { ClusterCredentials } from '../../client/client-options.ts';
import { defaultCredentials } from '../../client/secret-credentials.ts';
import { type LocalProcesses, localProcesses } from '../../io/platform/local-processes.ts';
import { SYSTEM_TIMERS } from '../../io/system-timers.ts';
import { type Endpoint, formatEndpoint, invalidEndpointMessage, parseEndpoint } from '../../model/endpoint.ts';
import { TAG_EP_SERF } from '../../model/gossip/tags.ts';
import { EtcdStore } from './etcd-store.ts';
import { NodeStore } from './node-store.ts';
import type { StoreNode } from './node-watches.ts';
import { QueuedStore } from './queued-store.ts';
import type { StoreAddress } from './store-address.ts';

/** A node that is embedded in this process: a `FunkNode`, or its `handle`. */
export interface NodeWithClients {
  view(): { readonly endpoints: ReadonlyMap<string, Endpoint> };
}

export type StoreSource = NodeWithClients | string | readonly string[] | StoreAddress;

/** The recipes cannot use the given node, because it is a wrapper or comes from another version of funknode. */
export class NoClientEndpointError extends FunkError {
  readonly code = 'FUNK_NO_CLIENT_ENDPOINT';
}

const CLIENT_PORT = 2379;
/** Reading a node's view blocks until its thread responds, which is too slow for thousands of scheduled runs. */
const HOST_VALID_MS = 1_000;

const address: Check = optionsWithCredentials(
  {
    endpoints: listOf(text),
    caFile: optional(text),
    certFile: optional(text),
    keyFile: optional(text),
    onReloadFailed: optional(callback),
    user: optional(text),
    password: optional(password),
  },
  ['caFile', 'certFile', 'keyFile', 'user'],
);
const isNode = (value: unknown): value is NodeWithClients => isObject(value) && typeof value['view'] === 'function';

export const SOURCE: Check = either(
  'a FunkNode, an address (host:port), a list of them, or { endpoints }',
  [isText, text],
  [Array.isArray, listOf(text)],
  [isNode, () => undefined],
  [(value) => isObject(value) && 'authorities' in value, rejectCredential],
  [isObject, address],
);

function rejectCredential(): never {
  throw new InvalidArgumentError(
    'a credential cannot be used as the source, because it contains management addresses: pass { endpoints, credentials } with the client addresses (port 2379)',
  );
}

/** Throws if the source is invalid. The store does nothing until its first request. */
export function openStore(source: StoreSource, credentials?: ClusterCredentials): QueuedStore {
  if (isNode(source)) {
    if (credentials === undefined)
      return new QueuedStore(new NodeStore(finderOf(source), SYSTEM_TIMERS), SYSTEM_TIMERS);
    throw new InvalidArgumentError('options.credentials is for remote stores: an embedded node needs none');
  }
  const given: StoreAddress =
    typeof source === 'string' ? { endpoints: [source] } : 'endpoints' in source ? source : { endpoints: source };
  if (credentials !== undefined && given.credentials !== undefined)
    throw new InvalidArgumentError('pass source.credentials or options.credentials, not both');
  // Files or a plaintext URL mean that the store is not the cluster whose secret is in the environment.
  const isExplicit =
    (given.credentials ?? given.caFile ?? given.certFile) !== undefined ||
    given.endpoints.some((endpoint) => endpoint.startsWith('http://'));
  const chosen = credentials ?? (isExplicit ? undefined : defaultCredentials());
  const resolved = resolveAddress({ ...given, ...(chosen && { credentials: chosen }) });
  return new QueuedStore(new EtcdStore(() => resolved), SYSTEM_TIMERS);
}

/**
 * Returns undefined for a remote store, because its clients may run on different machines that cannot be told apart.
 */
export function localProcessesFor(source: StoreSource): LocalProcesses | undefined {
  if (!isNode(source)) return undefined;
  let host: string | undefined;
  let readAt = 0;
  return localProcesses(() => {
    if (host === undefined || performance.now() - readAt >= HOST_VALID_MS) {
      host = source.view().endpoints.get(TAG_EP_SERF)?.host;
      readAt = performance.now();
    }
    return host;
  });
}

function resolveAddress(given: StoreAddress): StoreAddress {
  if (given.endpoints.length === 0) throw new InvalidArgumentError('at least one endpoint is required');
  const { credentials, caFile, certFile, keyFile } = given;
  if ((certFile === undefined) !== (keyFile === undefined))
    throw new InvalidArgumentError('pass both certFile and keyFile, or neither');
  // The errors for a file that cannot be opened quote its path.
  if ([caFile, certFile, keyFile].some((path) => path !== undefined && mayContainSecret(path) && !existsSync(path)))
    throw new InvalidArgumentError('caFile, certFile and keyFile must be the paths of files, not their contents');
  const hasFiles = caFile !== undefined || certFile !== undefined;
  const hasCas = credentials !== undefined && credentials.authorities.length > 0;
  if (hasFiles && hasCas) throw new InvalidArgumentError('pass credentials or certificate files, not both');
  const endpoints = given.endpoints.map((endpoint) => toEndpointUrl(endpoint, hasFiles || hasCas));
  const plain = endpoints.find((endpoint) => endpoint.startsWith('http:'));
  if ((hasCas || hasFiles) && plain !== undefined)
    throw new InvalidArgumentError(
      `${plain} does not use TLS, which the ${hasCas ? 'credentials' : 'certificate files'} require: remove "http://"`,
    );
  return { ...credentials?.login, ...given, endpoints };
}

function finderOf(node: NodeWithClients): () => StoreNode {
  const host = findHost(node);
  return () => {
    // A node that is not running throws an error that says so.
    if (host?.handle() === undefined) node.view();
    const handle: Partial<StoreNode> = host?.handle() ?? (node as Partial<StoreNode>);
    if (handle.store !== undefined) return handle as StoreNode;
    throw new NoClientEndpointError(
      "the source is not a node of this version of funknode: pass its client port's address",
    );
  };
}

function toEndpointUrl(endpoint: string, isSecure: boolean): string {
  const [, scheme, rest = ''] = /^(https?:\/\/)?(.*?)\/?$/.exec(endpoint) ?? [];
  const parsed = parseEndpoint(rest, CLIENT_PORT);
  if (parsed === undefined || parsed.port === 0) throw new InvalidArgumentError(invalidEndpointMessage(rest));
  return `${scheme ?? (isSecure ? 'https://' : 'http://')}${formatEndpoint(parsed)}`;
}
