/** Shows the cluster's services and their endpoints. */
import type { JSX } from 'preact';
import { toMemberRows } from '../view/member-rows.ts';
import { type Service, groupByService } from '../view/services.ts';
import { usePageState } from './hooks.ts';
import { PlainTable } from './plain-table.tsx';

export function ServicesView(): JSX.Element | null {
  const { picture } = usePageState();
  if (picture === undefined) return null;
  const services = groupByService(toMemberRows(picture));
  return (
    <section class="panel" aria-labelledby="services">
      <h1 id="services">Services</h1>
      <PlainTable heads={['Service', 'Live members', 'Zones', 'Endpoints']}>
        {services.map((service) => (
          <ServiceRow key={service.name} service={service} />
        ))}
      </PlainTable>
    </section>
  );
}

function ServiceRow({ service: { name, alive, known, zones, endpoints } }: { readonly service: Service }): JSX.Element {
  return (
    <tr>
      <th scope="row">
        <a href={`#/members?find=${encodeURIComponent(`service:${name}`)}`}>{name === '' ? 'none' : name}</a>
      </th>
      <td>{alive === known ? alive : `${alive} of ${known}`}</td>
      <td>{zones.map(([zone, count]) => `${zone === '' ? 'no zone' : zone} (${count})`).join(', ')}</td>
      <td>{endpoints.join(', ')}</td>
    </tr>
  );
}
