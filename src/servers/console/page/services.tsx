/** Shows the cluster's services and their endpoints. */
import { Fragment, type JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import type { DirectoryEntry } from '../../../model/gossip/endpoint-directory.ts';
import { toMemberRows } from '../view/member-rows.ts';
import { groupByService, type Service } from '../view/services.ts';
import { countText } from '../view/times.ts';
import { usePageState } from './hooks.ts';
import { PlainTable } from './plain-table.tsx';

/** Each member's page has its own addresses. */
const ADDRESSES_MAX = 30;

export function ServicesView(): JSX.Element {
  const { clusterState } = usePageState();
  const services = useMemo(
    () => (clusterState === undefined ? [] : groupByService(toMemberRows(clusterState))),
    [clusterState?.members],
  );
  return (
    <section class="panel services" aria-labelledby="services">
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
      <td>
        <dl class="endpoints">
          {endpoints.map(([endpoint, entries]) => (
            <Fragment key={endpoint}>
              <dt>{endpoint}</dt>
              <dd>{addressesText(entries)}</dd>
            </Fragment>
          ))}
        </dl>
      </td>
    </tr>
  );
}

function addressesText(entries: readonly DirectoryEntry[]): string {
  const shown = entries
    .slice(0, ADDRESSES_MAX)
    .map(({ address, health }) => (health === 'healthy' ? address : `${address} (${health})`));
  const more = entries.length - shown.length;
  return `${shown.join(', ')}${more > 0 ? `, and ${countText(more)} more` : ''}`;
}
