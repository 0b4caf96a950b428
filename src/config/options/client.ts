/**
 * The options for etcd clients: where they connect, and how much data they may store. The names that etcd and Easegress
 * use for these options are also accepted.
 */
import type { Endpoint } from '../../model/endpoint.ts';
import { KV_BYTES_MAX } from '../../wire/kv/limits.ts';
import type { NodeConfig } from '../node-config.ts';
import { advertisedEndpoint, bindEndpoint, integerInRange } from '../option-values.ts';
import {
  durationOption,
  type DurationOption,
  type EndpointOption,
  type Option,
  option,
  type OptionTable,
} from '../option.ts';
import { DEFAULT_PORTS } from './endpoints.ts';

export interface ClientOptions {
  /**
   * The listen address for etcd clients and recipes, as `host:port` or `:port`. Default: port 2379 on the `interface`
   * address, or any free port if that one is in use.
   */
  readonly clientEndpoint?: EndpointOption | undefined;
  /**
   * The advertised address of the etcd client endpoint, as `host:port` or `host`. Set it if the node is behind NAT or
   * in a container. Default: the listen address.
   */
  readonly clientEndpointAdvertise?: EndpointOption | undefined;
  /**
   * The maximum total size of keys and values, in bytes. Writes that would exceed it are rejected. Default: 0, which
   * means the store's maximum of 512 MiB.
   */
  readonly quotaBackendBytes?: number | undefined;
  /**
   * How long a key-value request waits for a leader before it fails. Accepts milliseconds or a duration string, from
   * 100 ms to 10 min. Default: 4 s.
   */
  readonly clusterRequestTimeout?: DurationOption | undefined;
}

export interface ClientValues {
  readonly clientEndpoint: Endpoint | undefined;
  readonly clientEndpointAdvertise: Endpoint | undefined;
  /** The storage quota in bytes. 0 means the store's own limit. */
  readonly quotaBackendBytes: number;
  /** The timeout in milliseconds. */
  readonly clusterRequestTimeout: number;
}

export const CLIENT_OPTIONS: OptionTable<ClientValues> = {
  clientEndpoint: endpointOption(bindEndpoint().optional(), {
    text: 'listen address for etcd clients (gRPC, and JSON over HTTP)',
    expected: 'host:port, :port or a single http://host:port URL',
    fallback: `port ${DEFAULT_PORTS.client} on the selected interface, or a free port if that one is in use`,
    alias: 'listen-client-urls',
  }),
  clientEndpointAdvertise: endpointOption(advertisedEndpoint().optional(), {
    text: 'advertised address of the etcd endpoint, if it differs from the listen address (for example, behind NAT or in a container)',
    expected: 'host:port, host or a single http://host:port URL',
    fallback: 'the listen address',
    alias: 'advertise-client-urls',
  }),
  quotaBackendBytes: option(integerInRange(0, Number.MAX_SAFE_INTEGER).default(0), {
    group: 'Data',
    text: 'maximum total size of keys and values; use the same value on all nodes. Writes that would exceed the quota are rejected until keys are deleted; 0 selects the built-in limit of 512 MiB',
    expected: 'a whole number of bytes',
    valueName: 'bytes',
    fallback: '0',
  }),
  clusterRequestTimeout: durationOption([100, 600_000], 4_000, {
    group: 'Data',
    text: 'how long a key-value request waits for a leader before the request fails',
  }),
};

function endpointOption(
  schema: Option<Endpoint | undefined>['schema'],
  { alias, ...described }: Readonly<Record<'text' | 'expected' | 'fallback' | 'alias', string>>,
): Option<Endpoint | undefined> {
  return option(schema, { group: 'Endpoints', valueName: 'host:port', aliases: [{ name: alias }], ...described });
}

export function quotaWarning({ quotaBackendBytes: quota }: NodeConfig): string | undefined {
  if (quota <= KV_BYTES_MAX) return undefined;
  return `the quota for keys and values is ${quota} bytes, but the store holds at most ${KV_BYTES_MAX}`;
}
