/** Validates a node's options and resolves them into its full configuration (`NodeConfig`). */
import { existsSync } from 'node:fs';
import { checkCall, fields } from '../base/arguments.ts';
import { mayContainSecret, unlessSecret } from '../base/secret-text.ts';
import { DEFAULT_TIMING } from '../model/cluster/timing-steps.ts';
import { validateShardingConfig, warnShardingConfig } from '../core/sharding/config.ts';
import { isLoopback } from '../model/endpoint.ts';
import type { NodeKind } from '../model/node/node-state.ts';
import { firstInterface } from './address-wait.ts';
import { advertisedHost, advertisedInterface } from './advertised-address.ts';
import { ConfigError } from './config-error.ts';
import { type Host, type HostInterface, thisHost } from './host-interface.ts';
import { missingValueProblem } from './missing-values.ts';
import { nearestName } from './nearest-name.ts';
import { isSecuritySetting, OPTION_KEYS, optionMeta, readOption } from './option-table.ts';
import { findSecrets, unreadSecurityVariables } from './security-sources.ts';
import { kindOf, openEndpoints, serviceProblems } from './service-node.ts';
import { compactionProblems, requestSizeWarning } from './options/client.ts';
import { quotaWarning } from './store-quota.ts';
import { memoryLimit } from '../io/platform/memory-limit.ts';
import { isOwnName } from '../io/platform/own-names.ts';
import { clusterProblems } from './options/cluster.ts';
import { agentTiming } from './options/coalescing.ts';
import {
  advertiseProblems,
  endpointConfig,
  httpsListenUrl,
  livenessNameWarning,
  ownNameWarning,
  portClashes,
  withoutOwnName,
} from './options/endpoints.ts';
import { toEtcdConfig, etcdProblems } from './options/etcd.ts';
import {
  bootstrapProblems,
  initialClusterWarning,
  creationProblems,
  impliedAddress,
  applyCreationOptions,
} from './options/creation.ts';
import { gossipTuning, tuningProblems } from './options/gossip-tuning.ts';
import { PROGRAM_OPTIONS } from './options/program.ts';
import { exposureWarning, gossipKeyWarning, gossipProblems, securityProblems } from './options/security.ts';
import { toSerfRpcConfig, serfRpcProblems } from './options/serf-agent.ts';
import { LEASE_MS, toRaftConfig, toShardingConfig } from './options/shards.ts';
import { storageProblems } from './options/storage.ts';
import { tagProblems } from './options/tags.ts';
import { etcdTlsProblems } from './options/etcd-tls.ts';
import type { NodeOptions, OptionKey, OptionValues } from './option-types.ts';
import type { EndpointConfig, EndpointName, NodeConfig } from './resolved-config.ts';

export { ConfigError, type EndpointConfig, type EndpointName, type NodeConfig, type NodeOptions };

/**
 * Context for programs that read options from flags, the environment and files, such as where each option came from.
 */
export interface ResolveContext {
  /** The interfaces, routes and state directory used to derive defaults. Default: this machine's. */
  readonly host?: Host;
  /** Where each option was set, for error messages, such as `--voters` or `node.yaml:4:13: voters`. Default: none. */
  readonly places?: ReadonlyMap<OptionKey, string>;
  /** The variables from which to read the secret if no option secures the node. Default: `process.env`. */
  readonly environment?: Readonly<Record<string, string | undefined>>;
  /** Problems that were found earlier, to be reported together with the new ones. Default: none. */
  readonly problems?: readonly string[];
  /** Returns the name to use in error messages for an option that is not in `places`. Default: the property name. */
  readonly nameOf?: (key: OptionKey) => string;
}

/**
 * Validates the options and fills in the defaults.
 * @throws {ConfigError} with a list of all problems.
 */
export function resolveNodeConfig(options: NodeOptions, context: ResolveContext = {}): NodeConfig {
  checkCall({ options: fields({}) }, options);
  const problems: string[] = [...(context.problems ?? [])];
  const host = context.host ?? thisHost();
  const given = options as Readonly<Record<string, unknown>>;
  const nameOf = context.nameOf ?? ((key: OptionKey): string => key);
  const placeOf = (key: OptionKey): string => context.places?.get(key) ?? nameOf(key);
  const known = new Set<string>(OPTION_KEYS);
  for (const name of Object.keys(options)) {
    if (context.places === undefined && name in PROGRAM_OPTIONS) {
      problems.push(`${name}: this option is only available in the funknode program`);
      continue;
    }
    if (known.has(name)) continue;
    const nearest = nearestName(name, [...known]);
    problems.push(
      `${nearest === undefined ? unlessSecret(name) : name}: there is no such option${nearest === undefined ? '' : `; did you mean ${nearest}?`}`,
    );
  }
  // A node that has joined needs its token no longer, so it may be missing on later starts.
  const { token, ...others } = given;
  const written = readAll(token === undefined ? others : { ...given }, placeOf, problems);
  const noToken = 'token' in given && token === undefined ? [`token: ${missingValueProblem('token', token)}`] : [];
  const read = applyCreationOptions(withoutOwnName(written, host), options);
  const clientHost = written.clientEndpoint?.host ?? '';
  const isClientPortOpen = clientHost !== '' && !isLoopback(clientHost);
  const { environment = process.env } = context;
  const secrets = findSecrets(read, environment, placeOf);
  if (typeof secrets === 'string') problems.push(secrets);
  const secret = typeof secrets === 'string' ? undefined : secrets;
  const values = {
    ...read,
    secret,
    interface: read.interface ?? impliedAddress(read) ?? advertisedInterface(read, host),
  };
  const chosen = firstInterface(values.interface, host, values.cidrsAllowed);
  if (typeof chosen === 'string') {
    problems.push(
      `${placeOf('interface')}: "${unlessSecret(values.interface ?? '')}" is not an address or an interface; ${chosen}`,
    );
  }
  const on: HostInterface =
    typeof chosen === 'string' ? { name: undefined, address: '127.0.0.1', chosenBy: 'loopback' } : chosen;
  const isTimingAdaptive = values.lease === undefined && (options.raftProfile ?? undefined) === undefined;
  const httpsUrl = httpsListenUrl(given);
  const config = {
    ...complete(values, on, { host, kind: kindOf(values, options), isClientPortOpen }),
    ...(httpsUrl !== undefined && { httpsUrl }),
    isTimingAdaptive,
    problemsIfUnsecured: [...noToken, ...unreadSecurityVariables(environment, given)],
    ...(isTimingAdaptive && { leaseMs: DEFAULT_TIMING.leaseMs }),
  };
  problems.push(...crossOptionProblems(config, values, placeOf, nameOf));
  if (problems.length > 0) throw new ConfigError(problems);
  return config;
}

/**
 * Returns warnings about settings that work but are risky, one sentence each. Set `isSecured` if the node has a
 * certificate from its cluster.
 */
export function configWarnings(
  config: NodeConfig,
  { isSecured = false }: { readonly isSecured?: boolean } = {},
): string[] {
  const exposed = isSecured ? undefined : exposureWarning(config);
  const shardingWarnings = warnShardingConfig(toShardingConfig(config), toRaftConfig(config).electionMs);
  const others = [
    exposed,
    gossipKeyWarning(config),
    initialClusterWarning(config),
    livenessNameWarning(config),
    ownNameWarning(config, isOwnName),
    quotaWarning(config.quotaBackendBytes, memoryLimit()),
    requestSizeWarning(config),
  ];
  return [...others.filter((text) => text !== undefined), ...shardingWarnings];
}

function readAll(
  given: Readonly<Record<string, unknown>>,
  placeOf: (key: OptionKey) => string,
  problems: string[],
): OptionValues {
  const entries = OPTION_KEYS.map((key) => {
    const read = Object.hasOwn(given, key) ? readGivenOption(key, given[key]) : readOption(key, undefined);
    if ('value' in read) return [key, read.value];
    problems.push(`${placeOf(key)}: ${read.problem}`);
    const fallback = readOption(key, undefined);
    return [key, 'value' in fallback ? fallback.value : undefined];
  });
  return Object.fromEntries(entries) as unknown as OptionValues;
}

function readGivenOption(key: OptionKey, value: unknown): ReturnType<typeof readOption> {
  const missing = missingValueProblem(key, value);
  if (missing !== undefined) return { problem: missing };
  // The errors for a file that cannot be opened quote its path.
  const isFile = isSecuritySetting(key) && optionMeta(key).valueName === 'file';
  if (isFile && typeof value === 'string' && mayContainSecret(value) && !existsSync(value))
    return { problem: 'the given value is not the path of a file: if it is a secret or a key, save it in a file' };
  return readOption(key, value ?? undefined);
}

function complete(
  values: OptionValues,
  on: HostInterface,
  {
    host,
    kind,
    isClientPortOpen,
  }: { readonly host: Host; readonly kind: NodeKind; readonly isClientPortOpen: boolean },
): NodeConfig {
  const advertised = advertisedHost(values, host);
  const endpoint = (name: EndpointName): EndpointConfig => endpointConfig(name, values, on, advertised);
  return {
    ...values,
    kind,
    isSeed: false,
    doors: openEndpoints(values, kind),
    interface: on,
    wantedInterface: values.interface,
    advertisedHost: advertised,
    wantsShards: !values.noShards && kind !== 'non-member',
    dataRoot: host.stateHome,
    leaseMs: values.lease ?? LEASE_MS[values.raftProfile],
    ackTimeoutMs: values.ackTimeout,
    releaseTimeoutMs: values.releaseTimeout,
    flapHoldMs: values.flapHold,
    restartGraceMs: values.restartGrace,
    etcd: kind === 'non-member' ? undefined : toEtcdConfig(values),
    livenessIntervalMs: values.livenessInterval,
    tags: values.tag,
    label: values.label ?? '',
    networksAllowed: values.cidrsAllowed,
    tuning: gossipTuning(values),
    coalescing: agentTiming(values),
    endpoints: {
      serf: endpoint('serf'),
      raft: endpoint('raft'),
      management: endpoint('management'),
      liveness: endpoint('liveness'),
      http: endpoint('http'),
      client: { ...endpoint('client'), ...(isClientPortOpen && { isOpen: true }) },
    },
    serfRpc: toSerfRpcConfig(values),
    eventHandlers: values.eventHandler,
  };
}

/** Reports options that conflict with each other. */
function crossOptionProblems(
  config: NodeConfig,
  values: OptionValues,
  placeOf: (key: OptionKey) => string,
  nameOf: (key: OptionKey) => string,
): string[] {
  return [
    ...clusterProblems(config, values, placeOf),
    ...storageProblems(config, placeOf),
    ...compactionProblems(config, placeOf),
    ...bootstrapProblems(config, values, placeOf),
    ...advertiseProblems(config, placeOf),
    ...creationProblems(config, values, placeOf),
    ...serfRpcProblems(config, values, placeOf),
    ...serviceProblems(config, placeOf),
    ...etcdProblems(config, values, placeOf),
    ...securityProblems(config, values, placeOf),
    ...etcdTlsProblems(config, placeOf),
    ...validateShardingConfig(toShardingConfig(config)),
    ...gossipProblems(config, placeOf),
    ...tuningProblems(values, placeOf),
    ...portClashes(config, placeOf),
    ...tagProblems(config, placeOf, nameOf),
  ];
}
