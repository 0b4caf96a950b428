/**
 * Renders the status page, which shows the members as this node sees them, as HTML or JSON. Values from other nodes are
 * escaped.
 */
import { formatEndpoint } from '../../model/endpoint.ts';
import type { MemberView, NodeView } from '../../model/node/node-view.ts';
import { TAG_DRAINED, TAG_ROLE, TAG_SERVICE_NAME } from '../../model/gossip/tags.ts';
import { formatDuration } from '../../model/text/durations.ts';

/** The maximum number of rows in the HTML page. The JSON lists all members. */
const ROWS_MAX = 2_000;

export interface StatusReading {
  readonly node: string;
  readonly cluster: string;
  readonly service: string;
  readonly state: string;
  readonly role: string;
  readonly leader: string | null;
  /** The number of members in each state. */
  readonly counts: Readonly<Record<string, number>>;
  readonly members: readonly MemberReading[];
}

export interface MemberReading {
  readonly name: string;
  readonly status: string;
  readonly address: string;
  readonly isDrained: boolean;
  /** The value of `meta.serviceName`, which is empty for a plain Serf agent. */
  readonly service: string;
  /** One of `voter`, `non-voter` and `non-member`, or an empty string. */
  readonly kind: string;
  /** The number of seconds since this node first saw the member. */
  readonly knownSeconds: number;
  /** The published endpoints, by name. */
  readonly endpoints: Readonly<Record<string, string>>;
}

/**
 * Builds the status, with live members first and then the others, each sorted by name. `now` is on the view's clock.
 */
export function statusReading(view: NodeView, now: number): StatusReading {
  const own = view.members.find((member) => member.name === view.id);
  const members = [...view.members].sort((a, b) => Number(isGone(a)) - Number(isGone(b)) || (a.name < b.name ? -1 : 1));
  const counts: Record<string, number> = {};
  for (const { status } of members) counts[status] = (counts[status] ?? 0) + 1;
  return {
    node: view.id,
    cluster: view.clusterName,
    service: own?.tags.get(TAG_SERVICE_NAME) ?? '',
    state: view.state,
    role: view.role,
    leader: view.leader ?? null,
    counts,
    members: members.map((member) => memberReading(member, now)),
  };
}

function isGone({ status }: MemberView): boolean {
  return status === 'left' || status === 'failed';
}

function memberReading(member: MemberView, now: number): MemberReading {
  const { name, status, address, tags } = member;
  return {
    name,
    status,
    address: formatEndpoint(address),
    isDrained: status === 'alive' && tags.has(TAG_DRAINED),
    service: tags.get(TAG_SERVICE_NAME) ?? '',
    kind: tags.get(TAG_ROLE) ?? '',
    knownSeconds: Math.max(0, Math.round((now - member.knownSince) / 1_000)),
    endpoints: Object.fromEntries([...tags].filter(([tag]) => tag.startsWith('ep.')).sort()),
  };
}

/** Renders the page without scripts, styles or external content. `links` lists the endpoint's other pages. */
export function statusHtml(reading: StatusReading, links: readonly string[]): string {
  const { node, cluster, service, state, role, leader, counts, members } = reading;
  const shown = members.slice(0, ROWS_MAX).map(memberRow);
  const more =
    members.length > ROWS_MAX
      ? `<p>${members.length - ROWS_MAX} more members are listed in <a href="/status.json">status.json</a>.`
      : '';
  const summary = Object.entries(counts).map(([status, count]) => `${count} ${status}`);
  const noLeader = role === 'NonMember' ? 'unknown, because this node is a non-member' : '<strong>none</strong>';
  return `<!doctype html>
<html lang="en"><meta charset="utf-8"><title>${html(node)}</title>
<h1>${html(node)}</h1>
<p>Cluster: ${html(cluster)}${service === cluster ? '' : `<br>Service: ${html(service)}`}
<br>State: ${html(state)}
<br>Role: ${html(role)}
<br>Leader: ${leader === null ? noLeader : html(leader)}
<br>Members: ${html(summary.join(', '))}
<table border="1" cellpadding="4">
<tr>${COLUMNS.map((column) => `<th align="left">${column}`).join('')}
${shown.join('\n')}
</table>
${more}
<ul>${links.map((path) => `<li><a href="${html(path)}">${html(path)}</a>`).join('')}</ul>
`;
}

const COLUMNS: readonly string[] = ['Node', 'State', 'Address', 'Service', 'Role', 'Age', 'Endpoints'];

function memberRow(member: MemberReading): string {
  const endpoints = Object.entries(member.endpoints).map(([name, at]) => `${html(name)} ${html(at)}`);
  const cells = [
    member.name,
    member.isDrained ? 'drained' : member.status,
    member.address,
    member.service,
    member.kind,
    formatDuration(member.knownSeconds * 1_000, 'short'),
  ];
  return `<tr>${cells.map((cell) => `<td>${html(cell)}`).join('')}<td>${endpoints.join('<br>')}`;
}

function html(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;').replaceAll('"', '&quot;');
}
