/**
 * The options for etcd clients: where they connect, and how much data they may store. The names that etcd and Easegress
 * use for these options are also accepted.
 */
import type { Endpoint } from '../../model/endpoint.ts';
import type { AutoCompaction } from '../../model/kv/kv.ts';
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
import { countOption, durationOption, type Option, option, type OptionTable } from '../option.ts';
import { DEFAULT_PORTS } from './endpoints.ts';
import type { ClientValues, OptionKey } from '../option-types.ts';
import type { NodeConfig } from '../resolved-config.ts';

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
    isSimulated: true,
    text: 'maximum total size of keys and values, up to 2,032 MiB; use the same value on all nodes. Writes that would exceed the quota are rejected until keys are deleted; 0 selects 512 MiB, or less if the memory limit requires it',
    expected: 'a whole number of bytes',
    valueName: 'bytes',
    fallback: '0',
  }),
  autoCompactionMode: option(choice(['periodic', 'revision']).default('periodic'), {
    group: 'Data',
    isSimulated: true,
    text: 'whether --auto-compaction-retention is a time or a number of revisions',
    expected: 'periodic or revision',
    valueName: 'mode',
    fallback: 'periodic',
  }),
  autoCompactionRetention: option(countOrDuration(RETENTION_MIN_MS).optional(), {
    group: 'Data',
    isSimulated: true,
    text: 'how much history to keep, as in etcd: a time in periodic mode, and a count in revision mode. Use the same value on all nodes. 0 disables automatic compaction. If it is set, history counts toward the quota',
    expected: 'a number of hours or revisions, or a duration of at least 1s',
    valueName: 'amount',
    fallback: '10 minutes to 1 hour, as far as the history fits in the quota',
  }),
  clusterRequestTimeout: durationOption([100, 600_000], 4_000, {
    group: 'Data',
    isSimulated: true,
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
  return option(schema, {
    group: 'Endpoints',
    isNotForSeeds: true,
    valueName: 'host:port',
    aliases: [{ name: alias }],
    ...described,
  });
}

type CompactionValues = Pick<ClientValues, 'autoCompactionMode' | 'autoCompactionRetention'>;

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
