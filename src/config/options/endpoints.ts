/** Derives the listen and advertised addresses of the endpoints, and updates them when the node's interface changes. */
import { isIP } from 'node:net';
import { type Endpoint, formatEndpoint, isLoopback, isWildcard, parseEndpoint } from '../../model/endpoint.ts';
import type { Host, HostInterface } from '../host-interface.ts';
import { advertisedEndpoint, bindEndpoint, GOSSIP_PORT } from '../option-values.ts';
import { type Option, option, type OptionTable } from '../option.ts';
import type { EndpointValues, OptionKey, OptionValues } from '../option-types.ts';
import type { EndpointConfig, EndpointName, NodeConfig } from '../resolved-config.ts';

/** The default port of each endpoint. The client port is the same as etcd's. */
export const DEFAULT_PORTS: Readonly<Record<EndpointName, number>> = {
  serf: GOSSIP_PORT,
  raft: 7947,
  management: 7948,
  liveness: 7949,
  http: 7950,
  client: 2379,
};

export const ENDPOINT_OPTIONS: OptionTable<EndpointValues> = {
  advertise: option(
    advertisedEndpoint()
      .refine(({ host }) => isIP(host) !== 0 && !isWildcard(host))
      .optional(),
    {
      group: 'Endpoints',
      libraryText:
        "IP address at which other machines reach this node, for example behind NAT. It applies to all endpoints, including those of entities and `setEndpoint`, unless an endpoint's own option overrides it",
      text: 'IP address at which other machines reach all endpoints of this node (for example, behind NAT or in a container)',
      expected: 'an IP address that other machines can reach, optionally with the gossip port',
      valueName: 'address',
      fallback: "the selected interface's address",
    },
  ),
  serfEndpoint: listenOption('gossip (UDP and TCP)', DEFAULT_PORTS.serf),
  serfEndpointAdvertise: advertiseOption('gossip'),
  raftEndpoint: notForSeeds(
    listenOption('Raft and shard leases (gRPC between nodes)', DEFAULT_PORTS.raft, 'listen-peer-urls'),
  ),
  raftEndpointAdvertise: notForSeeds(advertiseOption('Raft', 'initial-advertise-peer-urls')),
  managementEndpoint: notForSeeds(
    listenOption('the management API (funkctl and other gRPC clients)', DEFAULT_PORTS.management, 'api-addr'),
  ),
  managementEndpointAdvertise: notForSeeds(advertiseOption('management')),
  livenessEndpoint: notForSeeds(listenOption('liveness pings (UDP)', DEFAULT_PORTS.liveness)),
  livenessEndpointAdvertise: notForSeeds(advertiseOption('liveness')),
  httpEndpoint: listenOption(
    'the console, metrics, health checks and Prometheus service discovery (HTTP)',
    DEFAULT_PORTS.http,
  ),
  httpEndpointAdvertise: advertiseOption('HTTP'),
};

function notForSeeds<Value>({ schema, meta }: Option<Value>): Option<Value> {
  return { schema, meta: { ...meta, isNotForSeeds: true } };
}

function listenOption(what: string, port: number, alias?: string): Option<Endpoint | undefined> {
  return option(bindEndpoint().optional(), {
    group: 'Endpoints',
    text: `listen address for ${what}`,
    expected: 'host:port or :port',
    valueName: 'host:port',
    fallback: `port ${port} on the selected interface, or a free port if that one is in use`,
    ...(alias !== undefined && { aliases: [{ name: alias }] }),
  });
}

function advertiseOption(what: string, alias?: string): Option<Endpoint | undefined> {
  return option(advertisedEndpoint().optional(), {
    group: 'Endpoints',
    text: `advertised address of the ${what} endpoint, if it has its own host or a translated port`,
    expected: 'host:port or host',
    valueName: 'host:port',
    fallback: '--advertise, or else the listen address',
    ...(alias !== undefined && { aliases: [{ name: alias }] }),
  });
}

/**
 * Treats `pi1:7947` on the machine `pi1` as `:7947`, if the name resolves to loopback there. The node would otherwise
 * publish an endpoint that no other machine can reach. On the loopback interface, the name keeps its own address.
 */
export function withoutOwnName(values: OptionValues, { isOwnName }: Host): OptionValues {
  if (values.interface === 'lo' || isLoopback(values.interface ?? '')) return values;
  const replaced = (Object.keys(DEFAULT_PORTS) as EndpointName[]).flatMap((name) => {
    const bind = values[`${name}Endpoint`];
    return bind !== undefined && isOwnName?.(bind.host) ? [[`${name}Endpoint`, { ...bind, host: '' }] as const] : [];
  });
  return { ...values, ...Object.fromEntries(replaced) };
}

/** Warns about the listen addresses that do not follow the interface, and that the machine's own name confines. */
export function ownNameWarning(config: NodeConfig, isOwnName: (host: string) => boolean): string | undefined {
  const metrics = config.listenMetricsUrls.map((url) => parseEndpoint(url.replace(/^\w+:\/\//, '')));
  const at = [config.serfRpc?.bind, ...config.extraClientEndpoints, ...metrics].find(
    (one) => one && isOwnName(one.host),
  );
  if (at === undefined) return undefined;
  return `/etc/hosts maps ${at.host} to loopback, so other machines cannot reach ${formatEndpoint(at)}: use an IP address or 0.0.0.0`;
}

/** Returns the first listen address that is an https URL. It reads the raw options, because parsing drops the scheme. */
export function httpsListenUrl(options: Readonly<Record<string, unknown>>): string | undefined {
  return Object.keys(options)
    .filter((key) => key.endsWith('Endpoint') || key === 'extraClientEndpoints')
    .flatMap((key) => options[key])
    .flatMap((value) => (typeof value === 'string' ? value.split(/[\s,]+/) : []))
    .find((address) => address.startsWith('https:'));
}

export function opensEndpoint(config: Pick<NodeConfig, 'doors'>, name: EndpointName): boolean {
  return config.doors.has(name);
}

export function livenessNameWarning(config: NodeConfig): string | undefined {
  const { host } = config.endpoints.liveness.advertise;
  if (isIP(host) !== 0 || !opensEndpoint(config, 'liveness')) return undefined;
  return `the liveness endpoint is advertised as ${host}, but other nodes recognize its responses only by IP address: use an IP address`;
}

/** `advertised` is the host that is published in place of the interface's address. */
export function endpointConfig(
  name: EndpointName,
  values: OptionValues,
  on: HostInterface,
  advertised: string | undefined,
): EndpointConfig {
  const bind = values[`${name}Endpoint`];
  const isOnInterface = bind === undefined || bind.host === '';
  const host = isOnInterface ? on.address : bind.host;
  const reachedAt = isWildcard(host) ? on.address : host;
  // An explicit listen host is replaced only by `--advertise`, and never if it confines the endpoint to loopback.
  const isReplaced = isOnInterface || isWildcard(host) || (values.advertise !== undefined && !isLoopback(host));
  const port = name === 'serf' ? (values.advertise?.port ?? 0) : 0;
  const shared = isReplaced && advertised !== undefined ? { host: advertised, port } : undefined;
  const advertise = values[`${name}EndpointAdvertise`] ?? shared;
  return {
    bind: { host, port: bind?.port ?? DEFAULT_PORTS[name] },
    isPortSet: bind !== undefined,
    advertise: advertise ?? { host: reachedAt, port: 0 },
    follows: { bind: isOnInterface, advertise: advertise === undefined && (isOnInterface || isWildcard(host)) },
  };
}

/**
 * Returns a copy of the settings that uses another interface. Endpoints with an explicitly configured address are
 * unchanged.
 */
export function withInterface(config: NodeConfig, on: HostInterface): NodeConfig {
  const { address: host } = on;
  const endpoints = Object.fromEntries(
    Object.entries(config.endpoints).map(([name, endpoint]) => {
      const { bind, advertise, follows } = endpoint;
      return [
        name,
        {
          ...endpoint,
          bind: follows?.bind === true ? { ...bind, host } : bind,
          advertise: follows?.advertise === true ? { ...advertise, host } : advertise,
        },
      ];
    }),
  ) as unknown as NodeConfig['endpoints'];
  return { ...config, interface: on, endpoints };
}

export function advertiseProblems(config: NodeConfig, placeOf: (key: OptionKey) => string): string[] {
  const problems: string[] = [];
  for (const name of Object.keys(config.endpoints) as EndpointName[]) {
    const { advertise } = config.endpoints[name];
    if (isWildcard(advertise.host)) {
      problems.push(
        `${placeOf(`${name}EndpointAdvertise`)}: other nodes cannot reach ${advertise.host}; use an address of this machine`,
      );
    }
  }
  const { bind, advertise } = config.endpoints.serf;
  const place = placeOf(advertise.host === bind.host ? 'serfEndpoint' : 'serfEndpointAdvertise');
  if (isIP(advertise.host) === 0)
    problems.push(`${place}: gossip identifies a node by its IP address, so "${advertise.host}" cannot be used`);
  return problems;
}

/** Reports pairs of TCP endpoints, or of UDP endpoints, that have the same host and port. */
export function portClashes(config: NodeConfig, placeOf: (key: OptionKey) => string): string[] {
  const transports: readonly (readonly EndpointName[])[] = [
    ['serf', 'raft', 'management', 'http', 'client'],
    ['serf', 'liveness'],
  ];
  const found = new Set<string>();
  for (const names of transports) {
    const holders = new Map<string, EndpointName>();
    for (const name of names) {
      const { bind, isPortSet } = config.endpoints[name];
      if (!isPortSet || bind.port === 0) continue;
      const text = formatEndpoint(bind);
      const other = holders.get(text);
      if (other === undefined) holders.set(text, name);
      else found.add(`${placeOf(`${name}Endpoint`)}: ${text} is already used by ${placeOf(`${other}Endpoint`)}`);
    }
  }
  return [...found];
}
