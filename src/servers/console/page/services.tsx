/** Shows the cluster's services and their endpoints. */
import type { JSX } from 'preact';
import { displayedStatus, type MemberRow, toMemberRows } from '../view/member-rows.ts';
import { usePageState } from './hooks.ts';
import { PlainTable } from './plain-table.tsx';

export function ServicesView(): JSX.Element | null {
  const { clusterState } = usePageState();
  if (clusterState === undefined) return null;
  const services = groupByService(toMemberRows(clusterState));
  return (
    <section class="panel" aria-labelledby="services">
      <h1 id="services">Services</h1>
      <PlainTable heads={['Service', 'Live members', 'Healthy', 'Zones', 'Endpoints']}>
        {services.map((service) => (
          <ServiceRow key={service.name} service={service} />
        ))}
      </PlainTable>
    </section>
  );
}

function ServiceRow({
  service: { name, alive, healthy, known, zones, endpoints },
}: {
  readonly service: Service;
}): JSX.Element {
  return (
    <tr>
      <th scope="row">
        <a href={`#/members?find=${encodeURIComponent(/\s/.test(name) ? `service:"${name}"` : `service:${name}`)}`}>
          {name === '' ? 'none' : name}
        </a>
      </th>
      <td>{alive === known ? alive : `${alive} of ${known}`}</td>
      <td>{healthy === alive ? healthy : `${healthy} of ${alive}`}</td>
      <td>{zones.map(([zone, count]) => `${zone === '' ? 'no zone' : zone} (${count})`).join(', ')}</td>
      <td>{endpoints.join(', ')}</td>
    </tr>
  );
}

interface Service {
  readonly name: string;
  readonly alive: number;
  readonly healthy: number;
  readonly known: number;
  /** The number of live members in each zone. Members without a zone are counted under an empty name. */
  readonly zones: readonly (readonly [zone: string, count: number])[];
  /** The names of the endpoints that live members publish, without the `ep.` prefix. */
  readonly endpoints: readonly string[];
}

/** Groups the members by service. */
function groupByService(rows: readonly MemberRow[]): readonly Service[] {
  const byName = new Map<string, MemberRow[]>();
  for (const row of rows) {
    const members = byName.get(row.service);
    if (members === undefined) byName.set(row.service, [row]);
    else members.push(row);
  }
  return [...byName]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, members]) => {
      const alive = members.filter(({ status }) => status === 'alive');
      const zones = new Map<string, number>();
      for (const { zone } of alive) zones.set(zone, (zones.get(zone) ?? 0) + 1);
      const tags = alive.flatMap((row) => Object.keys(row.tags).filter((tag) => tag.startsWith('ep.')));
      return {
        name,
        alive: alive.length,
        healthy: alive.filter((row) => displayedStatus(row) === 'alive').length,
        known: members.length,
        zones: [...zones].sort(([a], [b]) => (a < b ? -1 : 1)),
        endpoints: [...new Set(tags)].map((tag) => tag.slice('ep.'.length)).sort(),
      };
    });
}
