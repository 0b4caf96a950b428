/** The banner that a node prints at startup: its name, its addresses, and a command to try next. */
import { type Endpoint, formatEndpoint } from '../../src/model/endpoint.ts';
import { localEndpoint } from '../../src/model/node/local-endpoint.ts';
import { TAG_EP_MANAGEMENT } from '../../src/model/gossip/tags.ts';
import { programCommand } from '../../src/config/program-command.ts';
import type { StartFacts } from '../../src/node/log/start-facts.ts';

const NAMES: readonly (readonly [string, string])[] = [
  ['ep.serf', 'gossip'],
  ['ep.raft', 'raft'],
  [TAG_EP_MANAGEMENT, 'management'],
  ['ep.liveness', 'liveness'],
  ['ep.http', 'http'],
  ['ep.client', 'etcd API'],
];

function bannerRows({ config, view, dataDir, isSecured }: StartFacts): [string, string][] {
  const { address, name, chosenBy } = config.interface;
  const why = chosenBy === 'option' ? '' : `, ${chosenBy}`;
  const rows: [string, string][] = [
    ['node', `${view.id} (${view.kind})`],
    ['cluster', view.clusterName],
    ['interface', `${address} (${name ?? 'unknown'}${why})`],
  ];
  for (const [tag, label] of NAMES) {
    const endpoint = view.endpoints.get(tag);
    if (endpoint !== undefined) rows.push([label, endpointText(label, endpoint, isSecured)]);
  }
  const http = view.endpoints.get('ep.http');
  if (http !== undefined) rows.push(['console', urlOf(http, isSecured)]);
  if (isSecured) rows.push(['security', 'TLS on every port']);
  rows.push(['data', dataDir ?? 'in memory']);
  const management = view.endpoints.get(TAG_EP_MANAGEMENT);
  const local = management && localEndpoint(config, 'management', management);
  if (local !== undefined)
    rows.push(['try', `${programCommand('funkctl')} status --endpoint ${formatEndpoint(local)}`]);
  return rows;
}

export function bannerText(facts: StartFacts): string {
  const rows = bannerRows(facts);
  const width = Math.max(...rows.map(([name]) => name.length));
  return `funknode ${facts.version}\n${rows.map(([name, value]) => `  ${name.padEnd(width)}  ${value}\n`).join('')}`;
}

function endpointText(label: string, endpoint: Endpoint, isSecured: boolean): string {
  return label === 'http' ? `${urlOf(endpoint, isSecured)}metrics` : formatEndpoint(endpoint);
}

function urlOf(endpoint: Endpoint, isSecured: boolean): string {
  return `${isSecured ? 'https' : 'http'}://${formatEndpoint(endpoint)}/`;
}
