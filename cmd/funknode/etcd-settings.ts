/** Gives etcd's meaning to the settings that were given under etcd's names. */
import { etcdOption } from './etcd-options.ts';
import { translateUrls } from './etcd-urls.ts';
import { translateValues } from './etcd-values.ts';
import type { OptionKey } from '../../src/config/option-types.ts';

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

export function applyEtcdSettings(given: Map<OptionKey, Setting>, findings: Findings): void {
  translateValues(given, findings.warnings);
  translateUrls(given, findings);
  const ca = given.get('caFile');
  // etcd requires client certificates whenever it has a trusted CA, even with `--client-cert-auth=false`.
  if (ca?.name === 'trusted-ca-file') given.set('clientCertAuth', { ...ca, value: true });
  // Nodes that have certificates always require them from each other.
  if (ca !== undefined) findings.etcdOnly.delete('peer-client-cert-auth');
  for (const [name, { value, place }] of findings.etcdOnly) {
    const option = etcdOption(name);
    if (option?.harmless.test(String(value)) === false) findings[option.severity].push(`${place}: ${option.text}`);
  }
}
