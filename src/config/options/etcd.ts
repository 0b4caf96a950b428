/** The options for using a standalone etcd instead of Raft. */
import { httpAddresses, matching } from '../option-values.ts';
import { durationOption, type Option, option, type OptionTable } from '../option.ts';
import { formatExactDuration } from '../../model/text/durations.ts';
import type { EtcdValues, OptionKey, OptionValues } from '../option-types.ts';
import type { EtcdConfig, NodeConfig } from '../resolved-config.ts';

export const ETCD_OPTIONS: OptionTable<EtcdValues> = {
  etcdEndpoints: option(httpAddresses().default([]), {
    group: 'Standalone etcd',
    isNotForSeeds: true,
    text: 'use the etcd cluster at these URLs instead of the built-in Raft to elect the leader and store the shard map; use the same value on all nodes',
    expected: 'http://host:port or https://host:port, or a comma-separated list',
    valueName: 'url',
    fallback: 'the nodes run Raft themselves',
    isRepeatable: true,
  }),
  etcdPrefix: option(matching(/^\/?[A-Za-z0-9._-]+(\/[A-Za-z0-9._-]+)*$/).optional(), {
    group: 'Standalone etcd',
    text: 'prefix for all keys that the cluster writes to etcd',
    expected: 'a "/"-separated path whose segments contain only letters, digits, ".", "_" and "-"',
    valueName: 'key',
    fallback: '/funknode/<cluster name>',
  }),
  etcdLease: durationOption([2_000, 60_000], 3_000, {
    group: 'Standalone etcd',
    text: "TTL of the leader's etcd lease, in whole seconds; if the leader fails, a new one is not elected until the lease expires",
  }),
  etcdCaFile: fileOption(
    'PEM file with the CA certificates used to verify the etcd servers',
    "the system's CAs and those bundled with Node.js",
  ),
  etcdCertFile: fileOption('PEM file with the client certificate to present to etcd', 'none'),
  etcdKeyFile: fileOption('PEM file with the private key for --etcd-cert-file', 'none'),
};

function fileOption(text: string, fallback: string): Option<string | undefined> {
  const meta = { text, expected: 'a file', valueName: 'file', fallback, isProtective: true };
  return option(matching(/^.+$/).optional(), { group: 'Standalone etcd', ...meta });
}

export function toEtcdConfig(values: OptionValues): EtcdConfig | undefined {
  if (values.etcdEndpoints.length === 0) return undefined;
  const prefix = values.etcdPrefix ?? `/funknode/${values.clusterName}`;
  return {
    endpoints: values.etcdEndpoints,
    prefix,
    ttlSeconds: Math.ceil(values.etcdLease / 1_000),
    caFile: values.etcdCaFile,
    certFile: values.etcdCertFile,
    keyFile: values.etcdKeyFile,
  };
}

/** Reports options that require a standalone etcd, and options that cannot be used with one. */
export function etcdProblems(
  { etcd }: NodeConfig,
  values: OptionValues,
  placeOf: (key: OptionKey) => string,
): string[] {
  const endpoints = placeOf('etcdEndpoints');
  if (etcd === undefined) {
    // A non-member does not use etcd, but may share its settings with the cluster's other nodes.
    if (values.etcdEndpoints.length > 0) return [];
    const etcdOnlyOptions = (['etcdPrefix', 'etcdCaFile', 'etcdCertFile', 'etcdKeyFile'] as const).filter(
      (key) => values[key],
    );
    return etcdOnlyOptions.map((key) => `${placeOf(key)}: requires ${endpoints}`);
  }
  const problems = (['bootstrap', 'bootstrapExpect', 'minVoters', 'leaseReads'] as const)
    .filter((key) => values[key])
    .map(
      (key) =>
        `${placeOf(key)}: cannot be used with ${endpoints}, because with etcd there are no voters and the first node creates the cluster`,
    );
  if (values.etcdLease % 1_000 !== 0)
    problems.push(
      `${placeOf('etcdLease')}: ${formatExactDuration(values.etcdLease)} is not valid, because etcd supports only whole seconds`,
    );
  if ((values.etcdCertFile === undefined) !== (values.etcdKeyFile === undefined))
    problems.push(`${placeOf('etcdCertFile')} and ${placeOf('etcdKeyFile')}: set both or neither`);
  const isPlain = values.etcdEndpoints.some((endpoint) => endpoint.startsWith('http:'));
  if (isPlain && values.etcdEndpoints.some((endpoint) => endpoint.startsWith('https:')))
    problems.push(`${endpoints}: use either http or https for all endpoints`);
  else if (isPlain && (values.etcdCaFile ?? values.etcdCertFile) !== undefined)
    problems.push(`${placeOf('etcdCaFile')}: requires https endpoints`);
  return problems;
}
