/** Options for a test cluster and its nodes. */
import {
  callback,
  type Check,
  either,
  fields,
  InvalidArgumentError,
  isObject,
  optional,
  wholeNumber,
} from '../base/arguments.ts';
import type { Host } from '../config/host-interface.ts';
import { type NodeConfig, type NodeOptions, resolveNodeConfig } from '../config/node-config.ts';
import type { AnyLogger } from '../model/ports/logger.ts';
import type { FunkNode, FunkNodeHooks } from '../node/library/funk-node.ts';
import { OPTION_KEYS, optionMeta } from '../config/option-table.ts';
import type { TestClusterOptionKey } from '../config/option-types.ts';

/**
 * The maximum cluster size. It is limited because all nodes share one thread, and the startup cost grows faster than
 * the number of nodes.
 */
export const SIZE_MAX = 100;

/**
 * The supported node options. The others relate to sockets, files, security or external programs, none of which exist
 * in a test cluster.
 */
const SUPPORTED: readonly string[] = OPTION_KEYS.filter((key) => optionMeta(key).isSimulated === true).sort();

/**
 * The options that a node in a test cluster supports. Three defaults differ from production: `nodeId` is `node-0`,
 * `node-1` and so on, `flapHold` is 0, and `raftProfile` is `fast`. Fencing tokens and revisions always start at 1.
 */
export type TestNodeOptions = Pick<NodeOptions, TestClusterOptionKey>;

/** Receives a node that has not started yet, and may return the hooks that you would pass to `new FunkNode`. */
export type NodeSetup = (node: FunkNode) => Omit<FunkNodeHooks<AnyLogger>, 'onReload'> | undefined | void;

export interface TestClusterOptions {
  /** The number of nodes, from 1 to 100. Default: 3. */
  readonly size?: number | undefined;
  /**
   * The options for every node, or a function that returns the options for a given index in `cluster.nodes`. Default:
   * none.
   */
  readonly nodeOptions?: TestNodeOptions | ((index: number) => TestNodeOptions | undefined) | undefined;
  /**
   * Called each time a node is about to start, including added and restarted nodes. Attach your application to the node
   * here. Default: none.
   */
  readonly setup?: NodeSetup | undefined;
}

const CHECKS = {
  size: optional(wholeNumber(1, SIZE_MAX)),
  nodeOptions: optional(
    either('an object or a function', [(value) => isObject(value) || typeof value === 'function', () => undefined]),
  ),
  setup: optional(callback),
};

export const CLUSTER_OPTIONS: Check = optional((value, name) => {
  fields(CHECKS)(value, name);
  const unknown = Object.keys(value as object).find((key) => !Object.hasOwn(CHECKS, key));
  if (unknown === undefined) return;
  const advice = isSupported(unknown)
    ? `pass it in ${name}.nodeOptions`
    : 'the options are size, nodeOptions and setup';
  throw new InvalidArgumentError(`${name}.${unknown} is not a test cluster option; ${advice}`);
});

export const NODE_OPTIONS: Check = optional((value, name) => {
  fields({})(value, name);
  const unknown = Object.entries(value as object).find(([key, one]) => one !== undefined && !isSupported(key));
  if (unknown === undefined) return;
  throw new InvalidArgumentError(
    `${name}.${unknown[0]} is not supported in a test cluster; the supported options are ${SUPPORTED.join(', ')}`,
  );
});

/**
 * Rejects callback options that are async.
 *
 * @throws {InvalidArgumentError} if the function passed as option `name` returned a promise.
 */
export function refusePromise(result: unknown, name: string): void {
  if (typeof (result as { readonly then?: unknown } | undefined)?.then !== 'function') return;
  // Suppress any rejection of the promise, because the error below already makes startup fail.
  void Promise.allSettled([result]);
  throw new InvalidArgumentError(`${name} must not be async: it runs before the node starts`);
}

const LOOPBACK = {
  address: '127.0.0.1',
  netmask: '255.0.0.0',
  family: 'IPv4',
  mac: '',
  internal: true,
  cidr: null,
} as const;
/** A fake host, so that the real machine's interfaces and directories do not affect the settings. */
const HOST: Host = { interfaces: { lo: [LOOPBACK] }, routes: '', stateHome: '' };

/**
 * Options that cannot be overridden. Compression would only waste time on a simulated network, and tokens cannot be
 * derived from a fake clock that starts in 1970.
 */
const FIXED = { interface: '127.0.0.1', thread: 'caller', gossipCompression: false, raiseTokens: false } as const;

export function resolveTestNodeConfig(options: TestNodeOptions, index: number): NodeConfig {
  const { nodeId = `node-${index}`, flapHold = 0, raftProfile = 'fast' } = options;
  return resolveNodeConfig({ ...options, nodeId, flapHold, raftProfile, ...FIXED }, { host: HOST, environment: {} });
}

function isSupported(key: string): boolean {
  return SUPPORTED.includes(key);
}
