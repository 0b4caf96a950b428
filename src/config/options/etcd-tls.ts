/** The TLS options that are modeled on etcd's: which certificates belong to nodes, and what the etcd port accepts. */
import { choice, matching, paths } from '../option-values.ts';
import { type Option, option, type OptionTable, switchOption } from '../option.ts';
import { usesBuiltInCa } from './security.ts';
import type { EtcdTlsValues, OptionKey } from '../option-types.ts';
import type { NodeConfig } from '../resolved-config.ts';

/** Maps the IANA names of the supported TLS 1.2 cipher suites to OpenSSL's names. */
const CIPHERS: ReadonlyMap<string, string> = new Map(
  ['ECDSA', 'RSA'].flatMap((key): [string, string][] => [
    [`TLS_ECDHE_${key}_WITH_AES_128_GCM_SHA256`, `ECDHE-${key}-AES128-GCM-SHA256`],
    [`TLS_ECDHE_${key}_WITH_AES_256_GCM_SHA384`, `ECDHE-${key}-AES256-GCM-SHA384`],
    [`TLS_ECDHE_${key}_WITH_CHACHA20_POLY1305_SHA256`, `ECDHE-${key}-CHACHA20-POLY1305`],
    [`TLS_ECDHE_${key}_WITH_CHACHA20_POLY1305`, `ECDHE-${key}-CHACHA20-POLY1305`],
  ]),
);

export const ETCD_TLS_OPTIONS: OptionTable<EtcdTlsValues> = {
  peerTrustedCaFile: fileOption("PEM file with the CAs that issue nodes' certificates", '--ca-file'),
  peerCertFile: fileOption("PEM file with this node's certificate for all ports except the etcd port", '--cert-file'),
  peerKeyFile: fileOption('PEM file with the private key for --peer-cert-file', '--key-file'),
  peerCertAllowedCn: namesOption(
    "common names that a node's certificate may have",
    'the names that nodes announce through gossip',
  ),
  peerCertAllowedHostname: namesOption("a node's certificate must be valid for one of these hosts", 'any host'),
  clientCertAuth: switchOption(false, {
    group: 'Security',
    text: 'authenticate clients as etcd does: the etcd port requires a certificate from --ca-file, and any such certificate has full access until you run `etcdctl auth enable`. --trusted-ca-file implies this option',
    isAdvanced: true,
  }),
  tlsMinVersion: option(choice(['TLS1.2', 'TLS1.3'], { 'tls1.2': 'TLS1.2', 'tls1.3': 'TLS1.3' }).default('TLS1.2'), {
    group: 'Security',
    text: 'oldest TLS version that the etcd port accepts; all other ports require TLS 1.3',
    expected: 'TLS1.2 or TLS1.3',
    valueName: 'version',
    fallback: 'TLS1.2',
    isAdvanced: true,
  }),
  cipherSuites: namesOption(
    'IANA names of the TLS 1.2 cipher suites that the etcd port may use; suites outside the default are never used',
    'ECDHE with AES-GCM or ChaCha20-Poly1305',
  ),
};

function fileOption(text: string, fallback: string): Option<string | undefined> {
  const meta = { text, expected: 'a file', valueName: 'file', fallback, isAdvanced: true };
  return option(matching(/^.+$/).optional(), { group: 'Security', ...meta });
}

function namesOption(text: string, fallback: string): Option<readonly string[]> {
  const meta = { text, expected: 'a name, or a comma-separated list', valueName: 'name', fallback };
  return option(paths(), { group: 'Security', ...meta, isRepeatable: true, isAdvanced: true });
}

/** Returns OpenSSL's names for the allowed TLS 1.2 cipher suites. If there are none, TLS 1.3 is required. */
export function tls12Ciphers({ tlsMinVersion, cipherSuites }: EtcdTlsValues): readonly string[] {
  if (tlsMinVersion === 'TLS1.3') return [];
  return (cipherSuites.length === 0 ? [...CIPHERS.keys()] : cipherSuites).flatMap((name) => CIPHERS.get(name) ?? []);
}

export function etcdTlsProblems(config: NodeConfig, placeOf: (key: OptionKey) => string): string[] {
  const keys = ['peerTrustedCaFile', 'peerCertFile', 'peerCertAllowedCn', 'peerCertAllowedHostname'] as const;
  const given: OptionKey[] = keys.filter((key) => (config[key]?.length ?? 0) > 0);
  if (config.clientCertAuth) given.push('clientCertAuth');
  const files = `${placeOf('caFile')}, ${placeOf('certFile')} and ${placeOf('keyFile')}`;
  const problems = config.caFile === undefined ? given.map((key) => `${placeOf(key)}: requires ${files}`) : [];
  if ((config.peerCertFile === undefined) !== (config.peerKeyFile === undefined))
    problems.push(`${placeOf('peerCertFile')} and ${placeOf('peerKeyFile')}: set both or neither`);
  if (config.clientCertAuth && config.plainConnections !== 'refused')
    problems.push(
      `${placeOf('clientCertAuth')}: cannot be enforced while ${placeOf('plainConnections')} allows plaintext`,
    );
  if (config.tlsMinVersion === 'TLS1.2' && tls12Ciphers(config).length === 0)
    problems.push(
      `${placeOf('cipherSuites')}: none of these is supported: add an ECDHE suite with AES-GCM, or set ${placeOf('tlsMinVersion')} to TLS1.3`,
    );
  const isSecured = config.caFile !== undefined || usesBuiltInCa(config);
  if (!isSecured && config.listenMetricsUrls.some((url) => url.startsWith('https:')))
    problems.push(`${placeOf('listenMetricsUrls')}: an https URL requires ${files}`);
  return problems;
}
