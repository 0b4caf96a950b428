/** Maps etcd's lists of URLs to funknode's endpoints, most of which have one address. */
import { isLoopback, isWildcard, parseEndpoint } from '../../src/model/endpoint.ts';
import type { OptionKey } from '../../src/config/option-types.ts';
import type { Findings, Setting } from './etcd-findings.ts';

type Given = Map<OptionKey, Setting>;

export function translateUrls(given: Given, findings: Findings): void {
  for (const endpoint of ['clientEndpoint', 'raftEndpoint'] as const) {
    const unused = translateListenUrls(endpoint, given, findings);
    translateAdvertisedUrls(`${endpoint}Advertise`, unused, given, findings);
  }
  translateHttpUrls(given, findings);
  translateMembers(given, findings);
}

/** Selects the URL that other machines can reach, and returns those on which the node does not listen. */
function translateListenUrls(key: 'clientEndpoint' | 'raftEndpoint', given: Given, findings: Findings): string[] {
  const setting = given.get(key);
  if (!isUrlList(setting)) return [];
  const urls = tcpUrls(setting, findings);
  warnOfScheme(urls, setting, given, findings);
  const main = mainUrl(urls);
  const others = urls.filter((url) => url !== main);
  given.set(key, { ...setting, value: main });
  if (others.length === 0) return [];
  if (key === 'clientEndpoint') {
    append(given, 'extraClientEndpoints', setting, others);
    return [];
  }
  findings.warnings.push(`${setting.place}: etcd listens on every URL, but only ${main} is used`);
  return others;
}

function translateAdvertisedUrls(key: OptionKey, unused: readonly string[], given: Given, findings: Findings): void {
  const setting = given.get(key);
  if (!isUrlList(setting)) return;
  const urls = tcpUrls(setting, findings);
  const reachable = urls.filter((url) => !isWildcard(hostOf(url)));
  if (reachable.length === 0 && urls.length > 0) {
    given.delete(key);
    findings.warnings.push(
      `${setting.place}: etcd advertises ${urls.join()}, which other machines cannot reach, but funknode advertises its own address and the port on which it listens`,
    );
    return;
  }
  const main = mainUrl(reachable.filter((url) => !unused.includes(url))) ?? mainUrl(reachable);
  given.set(key, { ...setting, value: main });
  if (urls.length > 1) findings.warnings.push(`${setting.place}: etcd advertises every URL, but only ${main} is used`);
}

function translateHttpUrls(given: Given, findings: Findings): void {
  const setting = findings.etcdOnly.get('listen-client-http-urls');
  if (setting === undefined || setting.value === '') return;
  findings.etcdOnly.delete('listen-client-http-urls');
  const urls = tcpUrls(setting, findings);
  warnOfScheme(urls, setting, given, findings);
  append(given, 'extraClientEndpoints', setting, urls);
  findings.warnings.push(
    `${setting.place}: etcd serves HTTP only here and gRPC only on the other client URLs, but funknode serves both on all of them`,
  );
}

/** A member with several peer URLs is listed once for each. It listens on only one, so the node contacts them all. */
function translateMembers(given: Given, { warnings }: Findings): void {
  const setting = given.get('initialCluster');
  if (setting === undefined || !isText(setting.value)) return;
  const entries = splitList(setting.value).map((entry) => /^([^=]+)=(https?:\/\/.+)$/.exec(entry));
  if (!entries.every((entry) => entry !== null)) return;
  const members = new Map<string, string[]>();
  for (const [, name = '', url = ''] of entries) members.set(name, [...(members.get(name) ?? []), url]);
  given.set('initialCluster', { ...setting, value: [...members].map(([name, urls]) => `${name}=${mainUrl(urls)}`) });
  for (const [name, urls] of members) {
    if (urls.length === 1) continue;
    warnings.push(`${setting.place}: ${name} is one member with ${urls.length} URLs, as in etcd: ${urls.join(', ')}`);
    // A loopback URL leads to another member only if that member has no others.
    const others = (urls.every(isLocal) ? urls : urls.filter((url) => !isLocal(url))).slice(1);
    if (name !== given.get('nodeId')?.value) append(given, 'join', setting, others);
  }
}

function isUrlList(setting: Setting | undefined): setting is Setting {
  return setting?.name?.endsWith('-urls') === true && isText(setting.value);
}

function isText(value: unknown): boolean {
  return [value].flat().every((part) => typeof part === 'string');
}

function tcpUrls({ value, place }: Setting, { problems, warnings }: Findings): string[] {
  const urls = splitList(value);
  const sockets = urls.filter((url) => /^unixs?:/.test(url));
  const others = urls.filter((url) => !sockets.includes(url));
  if (sockets.length > 0 && others.length === 0)
    problems.push(`${place}: Unix sockets are not supported: use a URL such as http://127.0.0.1:PORT`);
  else if (sockets.length > 0)
    warnings.push(`${place}: etcd also uses ${sockets.join()}, but funknode does not support Unix sockets`);
  return others;
}

function warnOfScheme(urls: readonly string[], { place }: Setting, given: Given, { warnings }: Findings): void {
  const isSecured = (['caFile', 'secure', 'token', 'secret', 'secretFile'] as const).some((key) => given.has(key));
  const plain = urls.find((url) => url.startsWith('http:'));
  if (isSecured && plain !== undefined)
    warnings.push(`${place}: ${plain} is plaintext in etcd, but here it requires TLS, because this node is secured`);
}

function append(given: Given, key: OptionKey, from: Setting, urls: readonly string[]): void {
  const before = given.get(key);
  if (urls.length > 0) given.set(key, { ...(before ?? from), value: [before?.value ?? [], urls].flat() });
}

function splitList(value: unknown): string[] {
  const parts = String(value).split(',');
  return [...new Set(parts.map((part) => part.trim()).filter((part) => part !== ''))];
}

function mainUrl(urls: readonly string[]): string | undefined {
  return urls.find((url) => !isLocal(url)) ?? urls[0];
}

function hostOf(url: string): string {
  return parseEndpoint(url.replace(/^https?:\/\/|\/$/g, ''))?.host ?? url;
}

function isLocal(url: string): boolean {
  const host = hostOf(url);
  return host === 'localhost' || isLoopback(host);
}
