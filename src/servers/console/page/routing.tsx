/**
 * Shows statistics for the requests that the application's routers have sent to shard owners. Each router reports them
 * to its own node.
 */
import type { JSX } from 'preact';
import { useMemo, useRef } from 'preact/hooks';
import type { RoutingStats } from '../../../model/node/node-stats.ts';
import { TAG_FEATURES } from '../../../model/gossip/tags.ts';
import { type Flow, flowsBetween, type RoutingSample } from '../view/routing-flows.ts';
import { countText, msText } from '../view/times.ts';
import { DASH } from '../view/vitals.ts';
import { usePolled } from './use-polled.ts';
import { fetchFromNode } from './calls.ts';
import { Fact } from './fact.tsx';
import { useNodeLabels, usePageState, useRoute } from './hooks.ts';
import { LoadState } from './load-state.tsx';
import { PlainTable } from './plain-table.tsx';
import { CurrentOnlyNotice } from './current-only-notice.tsx';

const POLL_INTERVAL_MS = 2_000;
/**
 * The number of samples used to compute rates. Routers report once a second, so rates based on only two samples would
 * fluctuate.
 */
const SAMPLES_MAX = 6;
const HEADS = ['Destination', 'Service', 'Requests/s', 'Requests', 'Waits', 'Mean wait', 'Retries', 'Errors'];

export function RoutingView(): JSX.Element | null {
  const { clusterState } = usePageState();
  const labels = useNodeLabels();
  const from = useRoute().name || (clusterState?.node.id ?? '');
  const options = useMemo(
    () =>
      clusterState?.members
        .filter(({ name, status, tags }) => name === from || (status === 'alive' && TAG_FEATURES in tags))
        .map(({ name }) => (
          <option key={name} value={name}>
            {labels.of(name)}
          </option>
        )),
    [clusterState?.members, from, labels],
  );
  return (
    <section class="panel routing" aria-labelledby="routing">
      <div class="head">
        <h1 id="routing">Routed requests</h1>
        <div class="actions">
          <label for="from">Sent by</label>
          <select
            id="from"
            value={from}
            onChange={({ currentTarget }) => location.replace(`#/routing/${encodeURIComponent(currentTarget.value)}`)}
          >
            {options}
          </select>
        </div>
      </div>
      <CurrentOnlyNotice what="Request statistics" />
      <Flows key={from} from={from} />
    </section>
  );
}

function Flows({ from }: { readonly from: string }): JSX.Element {
  const samples = useRef<readonly RoutingSample[]>([]);
  const polled = usePolled(
    async (signal) => {
      const stats = await fetchFromNode<RoutingStats>(`console/routing?name=${encodeURIComponent(from)}`, signal);
      const sample = { at: performance.now(), stats };
      samples.current = [...samples.current, sample].slice(-SAMPLES_MAX);
      return { stats, flows: flowsBetween(samples.current[0], sample) };
    },
    { everyMs: POLL_INTERVAL_MS },
  );
  return (
    <>
      <LoadState polled={polled} />
      {polled.response !== undefined && <FlowTable from={from} {...polled.response} />}
    </>
  );
}

interface FlowTableProps {
  readonly from: string;
  readonly stats: RoutingStats;
  readonly flows: readonly Flow[];
}

function FlowTable({ from, stats, flows }: FlowTableProps): JSX.Element {
  const labels = useNodeLabels();
  if (flows.length === 0) return <p class="quiet">No requests have been routed through {labels.of(from)}.</p>;
  const { waiting, waits, retries, refusals } = stats;
  const most = Math.max(1, ...flows.map(({ perSecond = 0 }) => perSecond));
  return (
    <>
      <dl class="facts">
        <Fact name="Waiting now" note="for a shard owner">
          {countText(waiting)}
        </Fact>
        <Fact name="Mean wait" note={`across ${countText(waits.count)} waits`}>
          {meanText(1_000 * waits.sum, waits.count)}
        </Fact>
        <Fact name="Retries" note="since the node started">
          {countText(retries)}
        </Fact>
        <Fact
          name="Rejected"
          note={refusals.map(({ reason, count }) => `${reason} ${countText(count)}`).join(', ') || 'none'}
        >
          {countText(refusals.reduce((sum, { count }) => sum + count, 0))}
        </Fact>
      </dl>
      <PlainTable heads={HEADS}>
        {flows.map((flow) => (
          <FlowRow key={`${flow.service} ${flow.destination}`} flow={flow} most={most} />
        ))}
      </PlainTable>
    </>
  );
}

function FlowRow({ flow, most }: { readonly flow: Flow; readonly most: number }): JSX.Element {
  const { service, count, perSecond, waits, waitedMs, retries, errors, errorsPerSecond = 0, lastError } = flow;
  const destination = useNodeLabels().of(flow.destination) || 'no owner';
  return (
    <tr>
      <th scope="row">{destination}</th>
      <td>{service}</td>
      <td>
        <meter min={0} max={most} value={perSecond ?? 0} aria-label={`Request rate to ${destination}`} />{' '}
        {perSecond?.toFixed(1) ?? '…'}
      </td>
      <td>{countText(count)}</td>
      <td>{countText(waits)}</td>
      <td>{meanText(waitedMs, waits)}</td>
      <td>{countText(retries)}</td>
      <td class={errorsPerSecond > 0 ? 'failed' : undefined}>
        {countText(errors)}
        {errors > 0 && ` (${errorsPerSecond > 0 ? `${errorsPerSecond.toFixed(1)}/s, ` : ''}latest: ${lastError})`}
      </td>
    </tr>
  );
}

function meanText(sumMs: number, count: number): string {
  return count === 0 ? DASH : msText(sumMs / count);
}
