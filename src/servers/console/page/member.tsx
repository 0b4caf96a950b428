/**
 * The detail view for a member. It shows what the member publishes about itself, and what the node that serves the page
 * knows about it.
 */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { actionsFor, weightAction } from '../view/actions.ts';
import { displayedStatus, type MemberRow, toMemberRows } from '../view/member-rows.ts';
import type { ClusterState } from '../view/cluster-state.ts';
import { endpointHealth } from '../../../model/gossip/endpoint-health.ts';
import { formatDuration } from '../../../model/text/durations.ts';
import { endpointsOf } from '../view/services.ts';
import { shardTotalText } from '../view/summary.ts';
import { countText } from '../view/times.ts';
import { ActionButton } from './action-button.tsx';
import { useNodeLabels, usePageState, useRoute } from './hooks.ts';
import { CurrentOnlyNotice } from './current-only-notice.tsx';
import { PeerReports, SelfReport } from './member-reports.tsx';

export function MemberView(): JSX.Element | null {
  const { clusterState } = usePageState();
  const { name } = useRoute();
  const labels = useNodeLabels();
  if (clusterState === undefined) return null;
  const row = toMemberRows(clusterState).find((one) => one.name === name);
  if (row === undefined)
    return (
      <section class="panel">
        <h1>{name}</h1>
        <p>{labels.of(clusterState.node.id)} has no record of a member with this name.</p>
        <p>
          <a href="#/members">All members</a>
        </p>
      </section>
    );
  const { map, node, now } = clusterState;
  const tags = Object.entries(row.tags).sort(([a], [b]) => (a < b ? -1 : 1));
  const health = row.status === 'alive' ? endpointHealth((tag) => row.tags[tag]) : 'inactive';
  const endpoints = endpointsOf(row).map((entry) => [entry.name, entry.address] as const);
  const others = tags.filter(([tag]) => !tag.startsWith('ep.'));
  return (
    <section class="panel" aria-labelledby="member">
      <p class="back">
        <a href="#/members">All members</a>
      </p>
      <div class="head">
        <div class="title">
          <h1 id="member">{row.label}</h1>
          {row.label !== row.name && (
            <p class="quiet">
              Node ID <code>{row.name}</code>
            </p>
          )}
        </div>
        <Actions row={row} clusterState={clusterState} />
      </div>
      <dl class="facts">
        <div>
          <dt>State</dt>
          <dd>
            <span class={`state ${displayedStatus(row)}`}>{displayedStatus(row)}</span>
          </dd>
          <dd class="note">{stateNote(row, labels.of(node.id), now)}</dd>
        </div>
        <div>
          <dt>Role</dt>
          <dd>{row.role}</dd>
          <dd class="note">{row.zone === '' ? 'no zone' : `zone ${row.zone}`}</dd>
        </div>
        <div>
          <dt>Shards</dt>
          <dd>{row.shards === undefined ? 'unknown' : countText(row.shards)}</dd>
          <dd class="note">
            {map === undefined ? `${labels.of(node.id)} has no shard map` : `of ${shardTotalText(map)}`}
            {node.settings?.excluded.includes(row.name) && ', excluded'}
          </dd>
        </div>
        <div>
          <dt>Gossip address</dt>
          <dd class="small">{row.address || 'unknown'}</dd>
          <dd class="note">{row.service === '' ? 'no service' : `service ${row.service}`}</dd>
        </div>
      </dl>
      <CurrentOnlyNotice what="The status reports below" />
      <div class="columns even">
        <SelfReport name={row.name} />
        <PeerReports name={row.name} clusterState={clusterState} />
        <Pairs title={health === 'healthy' ? 'Endpoints' : `Endpoints (${health})`} pairs={endpoints} />
        <Pairs title="Tags" pairs={others} />
      </div>
    </section>
  );
}

function stateNote({ status, since }: MemberRow, observer: string, now: number): string {
  if (since === undefined) return `${observer} has no contact with it`;
  if (status === 'removed') return 'still running';
  const age = formatDuration(now - since, 'short');
  return status === 'failed' || status === 'left' ? `last contact ${age} ago` : `known to ${observer} for ${age}`;
}

function Actions({ row, clusterState }: { readonly row: MemberRow; readonly clusterState: ClusterState }): JSX.Element {
  const [weight, setWeight] = useState('');
  const { caller } = usePageState();
  const mayOperate = caller?.rights.includes('operate') === true;
  return (
    <div class="actions">
      {mayOperate && row.status === 'alive' && (
        <label>
          Weight{' '}
          <input
            type="number"
            min="0.01"
            max="1000"
            step="any"
            value={weight}
            placeholder="1"
            onInput={({ currentTarget }) => setWeight(currentTarget.value)}
          />
        </label>
      )}
      {Number(weight) > 0 && <ActionButton action={weightAction(row.name, Number(weight))} />}
      {actionsFor(row, clusterState).map((action) => (
        <ActionButton key={action.name} action={action} />
      ))}
    </div>
  );
}

interface PairsProps {
  readonly title: string;
  readonly pairs: readonly (readonly [name: string, value: string])[];
}

function Pairs({ title, pairs }: PairsProps): JSX.Element {
  return (
    <div>
      <h2>{title}</h2>
      {pairs.length === 0 ? (
        <p class="quiet">None.</p>
      ) : (
        <table class="pairs">
          <tbody>
            {pairs.map(([name, value]) => (
              <tr key={name}>
                <th scope="row">{name}</th>
                <td>{value}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </div>
  );
}
