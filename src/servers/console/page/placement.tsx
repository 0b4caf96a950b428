/** The shard placement view, which covers pauses, load, pinned shards, weights and the number of shards. */
import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import { formatLoad } from '../../../model/shards/shard-load.ts';
import type { SettingsPart } from '../view/messages.ts';
import type { ClusterState } from '../view/cluster-state.ts';
import {
  defaultWeightAction,
  endResizeAction,
  includeAction,
  pauseAction,
  pinAction,
  resizeAction,
  resumeAction,
  parseShardSpan,
  spanText,
  unpinAction,
} from '../view/placement-actions.ts';
import { formatDuration } from '../../../model/text/durations.ts';
import { countText } from '../view/times.ts';
import { ActionButton, ActionCell, useHasPermission } from './action-button.tsx';
import { useNodeLabels, usePageState, useElapsedSince } from './hooks.ts';
import { LoadState } from './load-state.tsx';
import { PlainTable } from './plain-table.tsx';
import { useLoad } from './use-vitals.ts';
import { shardCountWarning } from '../../../model/shards/shard-count-warning.ts';

const SHARDS_MAX = 65_535;
/** The selectable durations in milliseconds, keyed by their `funkctl` notation. */
const PAUSE_DURATIONS: Readonly<Record<string, number>> = {
  '15m': 900_000,
  '1h': 3_600_000,
  '2h': 7_200_000,
  '8h': 28_800_000,
  '24h': 86_400_000,
};

export function PlacementView(): JSX.Element | null {
  const labels = useNodeLabels();
  const { clusterState } = usePageState();
  if (clusterState === undefined) return null;
  const { settings } = clusterState.node;
  return (
    <section class="panel parts" aria-labelledby="placement">
      <h1 id="placement">Shard placement</h1>
      {settings === null ? (
        <p class="quiet">
          {labels.of(clusterState.node.id)} does not know the pauses and the shard settings. Open the console on a voter
          to see them.
        </p>
      ) : (
        <>
          <Pauses clusterState={clusterState} />
          {settings.balance === 'load' && <Load />}
          <Pins clusterState={clusterState} settings={settings} />
          <Weights settings={settings} />
        </>
      )}
      <Count clusterState={clusterState} />
    </section>
  );
}

interface PartProps {
  readonly title: string;
  readonly text: ComponentChildren;
  readonly children?: ComponentChildren;
}

function Part({ title, text, children }: PartProps): JSX.Element {
  const id = title.toLowerCase().replaceAll(' ', '-');
  return (
    <section aria-labelledby={id}>
      <h2 id={id}>{title}</h2>
      <p>{text}</p>
      {children}
    </section>
  );
}

function Pauses({ clusterState: { node, now } }: { readonly clusterState: ClusterState }): JSX.Element {
  const { caller, heardAt } = usePageState();
  const age = useElapsedSince(heardAt);
  const [reason, setReason] = useState('');
  const [time, setTime] = useState('2h');
  const holder = caller?.user || 'console';
  const wanted = { holder, reason: reason.trim(), time, forMs: PAUSE_DURATIONS[time] ?? 0 };
  return (
    <Part
      title="Moves"
      text={
        node.pauses.length === 0
          ? 'Shard moves and voter changes happen automatically. You can pause all but the essential ones, for example during network maintenance.'
          : 'Voluntary moves are paused. Shards still move off nodes that fail or are drained.'
      }
    >
      {node.pauses.length > 0 && (
        <List heads={['Paused by', 'Reason', 'Expires in']}>
          {node.pauses.map((pause) => (
            <tr key={pause.holder}>
              <th scope="row">{pause.holder}</th>
              <td>{pause.reason}</td>
              <td>{formatDuration(Math.max(0, pause.endsAt - now - age))}</td>
              <ActionCell action={resumeAction(pause.holder)} />
            </tr>
          ))}
        </List>
      )}
      <Form>
        <label>
          Reason
          <input value={reason} placeholder="new switch in rack 2" maxLength={200} onInput={inputHandler(setReason)} />
        </label>
        <label>
          Duration
          <select value={time} onChange={({ currentTarget }) => setTime(currentTarget.value)}>
            {Object.keys(PAUSE_DURATIONS).map((one) => (
              <option key={one}>{one}</option>
            ))}
          </select>
        </label>
        <ActionButton action={pauseAction(wanted, node.pauses)} isDisabled={wanted.reason === ''} />
      </Form>
    </Part>
  );
}

function Load(): JSX.Element {
  const labels = useNodeLabels();
  const polled = useLoad(true);
  const { state, nodes = [], hottest = [] } = polled.response ?? {};
  const mean = nodes.reduce((sum, { load }) => sum + load, 0) / nodes.length;
  const cells = (load: number): JSX.Element => (
    <>
      <td>{formatLoad(load)}</td>
      <td>{Math.round((100 * load) / mean)}%</td>
    </>
  );
  const heads = ['Load per second', 'Of the mean node'];
  const busiest = [...nodes].sort((a, b) => b.load - a.load);
  return (
    <Part title="Load" text={`Shards are placed by load${state === undefined ? '' : `: ${state}`}.`}>
      <LoadState polled={polled} />
      {mean > 0 && (
        <>
          <PlainTable heads={['Node', ...heads]}>
            {busiest.map(({ nodeId, load }) => (
              <tr key={nodeId}>
                <th scope="row">{labels.of(nodeId)}</th>
                {cells(load)}
              </tr>
            ))}
          </PlainTable>
          <PlainTable heads={['Hottest shards', 'Owner', ...heads]}>
            {hottest.map(({ shard, nodeId, load }) => (
              <tr key={shard}>
                <th scope="row">{shard}</th>
                <td>{labels.of(nodeId)}</td>
                {cells(load)}
              </tr>
            ))}
          </PlainTable>
        </>
      )}
    </Part>
  );
}

function Count({ clusterState: { map } }: { readonly clusterState: ClusterState }): JSX.Element | null {
  const [text, setText] = useState('');
  if (map === undefined) return null;
  const { shardCount, nextShardCount } = map;
  const count = /^\d{1,5}$/.test(text) ? Number(text) : 0;
  const isValid = count > 0 && count <= SHARDS_MAX && count !== shardCount;
  if (nextShardCount > 0)
    return (
      <Part
        title="Number of shards"
        text={`The cluster is resizing from ${countText(shardCount)} to ${countText(nextShardCount)} shards. Both sets of shards have owners until you finish the resize.`}
      >
        <Form>
          <ActionButton action={endResizeAction('done', nextShardCount)} />
          <ActionButton action={endResizeAction('abort', nextShardCount)} />
        </Form>
      </Part>
    );
  const warning = isValid && map.shardHash === 'crc64' ? shardCountWarning(count, shardCount) : undefined;
  return (
    <Part title="Number of shards" text={`The cluster has ${countText(shardCount)} shards.`}>
      <Form>
        <label>
          New shard count
          <input
            inputMode="numeric"
            value={text}
            placeholder={String(shardCount * 2)}
            onInput={inputHandler(setText)}
          />
        </label>
        <ActionButton action={resizeAction(count)} isDisabled={!isValid} />
        {warning !== undefined && <ValidationMessage text={`Warning: ${warning}.`} />}
        {text !== '' && !isValid && (
          <ValidationMessage text={`Enter a different whole number from 1 to ${countText(SHARDS_MAX)}.`} />
        )}
      </Form>
    </Part>
  );
}

interface SettingsProps {
  readonly settings: SettingsPart;
}

function Pins({
  clusterState,
  settings: { pins },
}: SettingsProps & { readonly clusterState: ClusterState }): JSX.Element | null {
  const [text, setText] = useState('');
  const [node, setNode] = useState('');
  const labels = useNodeLabels();
  const { map, members } = clusterState;
  if (map === undefined) return null;
  const span = parseShardSpan(text, map.shardCount);
  const chosen = members.find(({ name }) => name === node) ?? members.find(({ name }) => labels.of(name) === node);
  const isKnown = chosen !== undefined;
  return (
    <Part
      title="Pinned shards"
      text={pins.length === 0 ? 'No shards are pinned to a node.' : 'These shards are pinned to a specific node.'}
    >
      {pins.length > 0 && (
        <List heads={['Shards', 'Node']}>
          {pins.map((pin) => (
            <tr key={pin.from}>
              <th scope="row">{spanText(pin)}</th>
              <td>{labels.of(pin.node)}</td>
              <ActionCell action={unpinAction(pin)} />
            </tr>
          ))}
        </List>
      )}
      <Form>
        <label>
          Shards
          <input value={text} placeholder="7 or 0-99" onInput={inputHandler(setText)} />
        </label>
        <label>
          Node
          <input
            value={node}
            list="nodes"
            placeholder={labels.of(map.owners[0]?.node ?? '')}
            onInput={inputHandler(setNode)}
          />
        </label>
        <datalist id="nodes">
          {map.owners.map((owner) => (
            <option key={owner.node} value={labels.of(owner.node)} />
          ))}
        </datalist>
        <ActionButton
          action={pinAction(span ?? { from: 0, to: 0 }, chosen?.name ?? '')}
          isDisabled={span === undefined || !isKnown}
        />
        {text !== '' && span === undefined && (
          <ValidationMessage text={`Enter a shard number or a range from 0 to ${countText(map.shardCount - 1)}.`} />
        )}
        {span !== undefined && node !== '' && !isKnown && <ValidationMessage text="There is no such node." />}
      </Form>
    </Part>
  );
}

function Weights({ settings: { weights, excluded } }: SettingsProps): JSX.Element {
  const labels = useNodeLabels();
  const isEven = weights.length === 0 && excluded.length === 0;
  return (
    <Part
      title="Weights"
      text={
        <>
          {isEven
            ? 'All nodes use the weight that they were started with.'
            : 'The weights of these nodes are overridden.'}{' '}
          To change a weight or exclude a node, select it under <a href="#/members">Members</a>.
        </>
      }
    >
      {!isEven && (
        <List heads={['Node', 'Weight']}>
          {weights.map(({ node, weight }) => (
            <tr key={node}>
              <th scope="row">{labels.of(node)}</th>
              <td>{weight}</td>
              <ActionCell action={defaultWeightAction(node)} />
            </tr>
          ))}
          {excluded.map((node) => (
            <tr key={`without ${node}`}>
              <th scope="row">{labels.of(node)}</th>
              <td>excluded (receives no shards)</td>
              <ActionCell action={includeAction(node)} />
            </tr>
          ))}
        </List>
      )}
    </Part>
  );
}

/** A table with an extra last column for actions. */
function List({
  heads,
  children,
}: {
  readonly heads: readonly string[];
  readonly children: ComponentChildren;
}): JSX.Element {
  const shown = useHasPermission('operate') ? [...heads, 'Action'] : heads;
  return <PlainTable heads={shown}>{children}</PlainTable>;
}

/** A form that is shown only to users who may make changes. */
function Form({ children }: { readonly children: ComponentChildren }): JSX.Element | null {
  return useHasPermission('operate') ? <div class="form">{children}</div> : null;
}

function ValidationMessage({ text }: { readonly text: string }): JSX.Element {
  return (
    <span class="failed" role="status">
      {text}
    </span>
  );
}

function inputHandler(take: (text: string) => void): (event: { readonly currentTarget: HTMLInputElement }) => void {
  return ({ currentTarget }) => take(currentTarget.value);
}
