/** Gives etcd's meaning to the settings that were given under etcd's names. */
import type { OptionKey } from '../../src/config/option-table.ts';
import { isLoopback, parseEndpoint } from '../../src/model/endpoint.ts';
import { etcdOption } from './etcd-options.ts';

export interface Setting {
  readonly value: unknown;
  readonly source: 'flag' | 'environment' | 'file';
  /** Where the setting was given, such as `--voters`, `FUNKNODE_VOTERS` or `node.yaml:4:13: voters`. */
  readonly place: string;
  /** The name or alias that was used, in kebab-case. */
  readonly name?: string;
}

/** What the sources contain besides the options in the table. */
export interface Findings {
  readonly problems: string[];
  readonly warnings: string[];
  /** The options from `etcd-options.ts`, by name. */
  readonly etcdOnly: Map<string, Setting>;
}

const URL_OPTIONS = ['clientEndpoint', 'clientEndpointAdvertise', 'raftEndpoint', 'raftEndpointAdvertise'] as const;

export function applyEtcdSettings(given: Map<OptionKey, Setting>, findings: Findings): void {
  const ca = given.get('caFile');
  // etcd requires client certificates whenever it has a trusted CA, even with `--client-cert-auth=false`.
  if (ca?.name === 'trusted-ca-file') given.set('clientCertAuth', { ...ca, value: true });
  // Nodes that have certificates always require them from each other.
  if (ca !== undefined) findings.etcdOnly.delete('peer-client-cert-auth');
  for (const [name, { value, place }] of findings.etcdOnly) {
    const option = etcdOption(name);
    if (option?.harmless.test(String(value)) === false) findings[option.severity].push(`${place}: ${option.text}`);
  }
  for (const key of URL_OPTIONS) splitUrls(key, given, findings.warnings);
}

/** Reduces a list of URLs to the one that other machines can reach. The etcd port also listens on the others. */
function splitUrls(key: OptionKey, given: Map<OptionKey, Setting>, warnings: string[]): void {
  const setting = given.get(key);
  if (setting?.name?.endsWith('-urls') !== true) return;
  const urls = [
    ...new Set(
      String(setting.value)
        .split(',')
        .map((url) => url.trim()),
    ),
  ];
  const isSecured = given.has('caFile') || given.has('secure') || given.has('token');
  const mismatched = urls.find((url) => url.startsWith(isSecured ? 'http:' : 'https:'));
  if (mismatched !== undefined && setting.name.startsWith('listen-')) {
    const outcome = isSecured
      ? 'requires TLS, because this node is secured'
      : 'is NOT encrypted unless this node already has a certificate: see --trusted-ca-file and --secure';
    warnings.push(`${setting.place}: ${mismatched} ${outcome}`);
  }
  if (urls.length < 2) return;
  const main = urls.find((url) => !isLocal(url)) ?? urls[0];
  given.set(key, { ...setting, value: main });
  if (key === 'clientEndpoint') {
    const extra = [given.get('extraClientEndpoints')?.value ?? [], urls.filter((url) => url !== main)].flat();
    given.set('extraClientEndpoints', { ...setting, value: extra });
  } else warnings.push(`${setting.place}: only ${main} is used`);
}

function isLocal(url: string): boolean {
  const host = parseEndpoint(url.replace(/^https?:\/\/|\/$/g, ''))?.host ?? '';
  return host === 'localhost' || isLoopback(host);
}
