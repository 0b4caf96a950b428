/**
 * The options for etcd clients: where they connect, and how much data they may store. The names that etcd and Easegress
 * use for these options are also accepted.
 */
import type { Endpoint } from '../../model/endpoint.ts';
import type { AutoCompaction } from '../../model/kv/kv.ts';
import type { OptionKey } from '../option-table.ts';
import {
  advertisedEndpoint,
  bindEndpoint,
  choice,
  bindEndpoints,
  countOrDuration,
  httpAddresses,
  integerInRange,
} from '../option-values.ts';
import {
  KV_REQUEST_BYTES_MAX,
  KV_TXN_PARTS_MAX,
  LARGE_REQUEST_BYTES_MAX,
  LARGE_TXN_PARTS_MAX,
} from '../../wire/kv/limits.ts';
import type { NodeConfig } from '../node-config.ts';
import {
  countOption,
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
   * The listen address for etcd clients and recipes, as `host:port` or `:port`. With a host, an unsecured node serves
   * all clients that can reach it. Default: port 2379 on the `interface` address, or any free port if that one is in use.
   */
  readonly clientEndpoint?: EndpointOption | undefined;
  /**
   * The advertised address of the etcd client endpoint, as `host:port` or `host`. Default: the `advertise` address,
   * or else the listen address.
   */
  readonly clientEndpointAdvertise?: EndpointOption | undefined;
  /** Additional listen addresses for etcd clients, each as `host:port`. Default: none. */
  readonly extraClientEndpoints?: string | readonly string[] | undefined;
  /** URLs that serve only etcd's health checks and metrics, without a login. Default: none. */
  readonly listenMetricsUrls?: string | readonly string[] | undefined;
  /**
   * The maximum total size of keys and values, in bytes. Writes that would exceed it are rejected. The maximum is
   * 2,032 MiB. Default: 0, which means 512 MiB, or less if the memory limit of the process requires it.
   */
  readonly quotaBackendBytes?: number | undefined;
  /** Whether `autoCompactionRetention` is a time or a number of revisions. Default: `periodic`. */
  readonly autoCompactionMode?: 'periodic' | 'revision' | undefined;
  /**
   * How much history to keep, as in etcd: a number of hours or a duration string in `periodic` mode, and a number of
   * revisions in `revision` mode. 0 disables automatic compaction. If it is set, history counts toward the quota.
   * Default: history is kept for 10 minutes to 1 hour, as far as it fits in the quota.
   */
  readonly autoCompactionRetention?: number | string | undefined;
  /**
   * How long a key-value request waits for a leader before it fails. Accepts milliseconds or a duration string, from
   * 100 ms to 10 min. Default: 4 s.
   */
  readonly clusterRequestTimeout?: DurationOption | undefined;
  /**
   * The maximum size of a request from an etcd client, in bytes. The minimum is 1,024, and values above 10 MiB are
   * treated as 10 MiB. Default: 1572864 (1.5 MiB).
   */
  readonly maxRequestBytes?: number | undefined;
  /**
   * The maximum number of comparisons in a transaction from an etcd client, and of operations in each of its branches,
   * from 1 to 65,536. Default: 128.
   */
  readonly maxTxnOps?: number | undefined;
  /**
   * The interval between progress notifications to idle etcd watches that request them. Accepts milliseconds or a
   * duration string, from 100 ms to 1 day. Default: 600 s.
   */
  readonly watchProgressNotifyInterval?: DurationOption | undefined;
}

export interface CompactionValues {
  readonly autoCompactionMode: AutoCompaction['mode'];
  /** A number without a unit, or a duration. */
  readonly autoCompactionRetention: number | { readonly ms: number } | undefined;
}

export interface ClientValues extends CompactionValues {
  readonly clientEndpoint: Endpoint | undefined;
  readonly clientEndpointAdvertise: Endpoint | undefined;
  readonly extraClientEndpoints: readonly Endpoint[];
  readonly listenMetricsUrls: readonly string[];
  /** The storage quota in bytes. 0 means that it depends on the memory limit. */
  readonly quotaBackendBytes: number;
  /** The timeout in milliseconds. */
  readonly clusterRequestTimeout: number;
  readonly maxRequestBytes: number;
  readonly maxTxnOps: number;
  /** The interval in milliseconds. */
  readonly watchProgressNotifyInterval: number;
}

const RETENTION_MIN_MS = 1_000;
const HOUR_MS = 3_600_000;

export const CLIENT_OPTIONS: OptionTable<ClientValues> = {
  clientEndpoint: endpointOption(bindEndpoint().optional(), {
    text: 'listen address for etcd clients (gRPC, and JSON over HTTP); naming a network address opens it to all clients that can reach it',
    expected: 'host:port, :port or a single http://host:port URL',
    fallback: `port ${DEFAULT_PORTS.client} on the selected interface, or a free port if that one is in use`,
    alias: 'listen-client-urls',
  }),
  clientEndpointAdvertise: endpointOption(advertisedEndpoint().optional(), {
    text: 'advertised address of the etcd endpoint, if it has its own host or a translated port',
    expected: 'host:port, host or a single http://host:port URL',
    fallback: '--advertise, or else the listen address',
    alias: 'advertise-client-urls',
  }),
  extraClientEndpoints: option(bindEndpoints().default([]), {
    group: 'Endpoints',
    text: 'additional listen addresses for etcd clients; --listen-client-http-urls and a list in --listen-client-urls set them too',
    expected: 'host:port, or a comma-separated list',
    valueName: 'host:port',
    fallback: 'none',
    isRepeatable: true,
    isAdvanced: true,
  }),
  listenMetricsUrls: option(httpAddresses().default([]), {
    group: 'Endpoints',
    text: "URLs that serve only etcd's health checks and metrics, without a login; an http URL is unencrypted even in a secured cluster",
    expected: 'http://host:port or https://host:port, or a comma-separated list',
    valueName: 'url',
    fallback: 'none',
    isRepeatable: true,
    isAdvanced: true,
  }),
  quotaBackendBytes: option(integerInRange(0, Number.MAX_SAFE_INTEGER).default(0), {
    group: 'Data',
    text: 'maximum total size of keys and values, up to 2,032 MiB; use the same value on all nodes. Writes that would exceed the quota are rejected until keys are deleted; 0 selects 512 MiB, or less if the memory limit requires it',
    expected: 'a whole number of bytes',
    valueName: 'bytes',
    fallback: '0',
  }),
  autoCompactionMode: option(choice(['periodic', 'revision']).default('periodic'), {
    group: 'Data',
    text: 'whether --auto-compaction-retention is a time or a number of revisions',
    expected: 'periodic or revision',
    valueName: 'mode',
    fallback: 'periodic',
  }),
  autoCompactionRetention: option(countOrDuration(RETENTION_MIN_MS).optional(), {
    group: 'Data',
    text: 'how much history to keep, as in etcd; use the same value on all nodes. 0 disables automatic compaction. If it is set, history counts toward the quota',
    expected: 'a number of hours or revisions, or a duration of at least 1s',
    valueName: 'amount',
    fallback: '10 minutes to 1 hour, as far as the history fits in the quota',
  }),
  clusterRequestTimeout: durationOption([100, 600_000], 4_000, {
    group: 'Data',
    text: 'how long a key-value request waits for a leader before the request fails',
  }),
  maxRequestBytes: option(integerInRange(1_024, Number.MAX_SAFE_INTEGER).default(KV_REQUEST_BYTES_MAX), {
    group: 'Data',
    text: 'maximum size of a request from an etcd client; values above 10 MiB are treated as 10 MiB',
    expected: 'a whole number of bytes, at least 1024',
    valueName: 'bytes',
    fallback: String(KV_REQUEST_BYTES_MAX),
  }),
  maxTxnOps: countOption([1, LARGE_TXN_PARTS_MAX], KV_TXN_PARTS_MAX, {
    group: 'Data',
    text: 'maximum number of operations in a transaction from an etcd client',
  }),
  watchProgressNotifyInterval: durationOption([100, 86_400_000], 600_000, {
    group: 'Data',
    text: 'interval between progress notifications to idle etcd watches that request them',
    aliases: [{ name: 'experimental-watch-progress-notify-interval' }],
  }),
};

function endpointOption(
  schema: Option<Endpoint | undefined>['schema'],
  { alias, ...described }: Readonly<Record<'text' | 'expected' | 'fallback' | 'alias', string>>,
): Option<Endpoint | undefined> {
  return option(schema, { group: 'Endpoints', valueName: 'host:port', aliases: [{ name: alias }], ...described });
}

export function compactionProblems(values: CompactionValues, placeOf: (key: OptionKey) => string): string[] {
  if (values.autoCompactionMode !== 'revision' || typeof values.autoCompactionRetention !== 'object') return [];
  return [`${placeOf('autoCompactionRetention')}: in revision mode, give a number of revisions, not a duration`];
}

export function autoCompactionOf(values: CompactionValues): AutoCompaction | undefined {
  const { autoCompactionMode: mode, autoCompactionRetention: given } = values;
  if (given === undefined) return undefined;
  if (typeof given === 'object') return { mode, retention: given.ms };
  return { mode, retention: mode === 'periodic' ? given * HOUR_MS : given };
}

export function effectiveRequestBytesMax({ maxRequestBytes }: NodeConfig): number {
  return Math.min(maxRequestBytes, LARGE_REQUEST_BYTES_MAX);
}

export function requestSizeWarning({ maxRequestBytes }: NodeConfig): string | undefined {
  if (maxRequestBytes <= LARGE_REQUEST_BYTES_MAX) return undefined;
  return `--max-request-bytes is ${maxRequestBytes}, but requests are limited to ${LARGE_REQUEST_BYTES_MAX} bytes`;
}
