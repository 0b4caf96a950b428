/** Gives etcd's meaning to the settings that were given under etcd's names. */
import type { Findings, Setting } from './etcd-findings.ts';
import { etcdOption } from './etcd-options.ts';
import { translateUrls } from './etcd-urls.ts';
import { translateValues } from './etcd-values.ts';
import type { OptionKey } from '../../src/config/option-types.ts';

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
