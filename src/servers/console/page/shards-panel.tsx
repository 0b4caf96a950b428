/** Shows shard ownership as a grid, along with a list of owners and a search box for finding a key's owner. */
import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { type KeyLookup, LOOKUP_TYPES, type LookupType, lookUpKey } from '../view/key-lookup.ts';
import { unservedColor } from '../view/owner-colors.ts';
import { findUnservingOwners, isGossipOnly, isLeaderless } from '../view/outage.ts';
import { movedBetween } from '../view/timeline-events.ts';
import { relativeLoads, type ClusterState, shardAt, type ShardMapState } from '../view/cluster-state.ts';
import { TAG_ZONE } from '../../../model/gossip/tags.ts';
import { shardCounts } from '../../../model/shards/shard-map.ts';
import { shardTotalText } from '../view/summary.ts';
import { countText } from '../view/times.ts';
import { useNodeLabels, usePageState, usePageContext } from './hooks.ts';
import { LoadState } from './load-state.tsx';
import { NodeLink, NodeName } from './node-name.tsx';
import { ShardCanvas } from './shard-canvas.tsx';
import { useLoad } from './use-vitals.ts';

/** The maximum number of owners listed next to the grid. The members view lists all of them. */
const OWNERS_MAX = 60;

const GROUPINGS = ['owner', 'zone', 'load'] as const;
type Grouping = (typeof GROUPINGS)[number];

/** How long a shard is shown as recently moved. */
const MOVED_MS = 10_000;

export function ShardsPanel({ clusterState }: { readonly clusterState: ClusterState }): JSX.Element {
  const { colors } = usePageContext();
  const [grouping, setGrouping] = useState<Grouping>('owner');
  const [key, setKey] = useState('');
  const [type, setType] = useState<LookupType>('text');
  const [lit, setLit] = useState<string>();
  const { past, broken } = usePageState();
  const labels = useNodeLabels();
  const { map } = clusterState;
  const load = useLoad(grouping === 'load' && clusterState.node.settings?.balance === 'load');
  const before = past.findLast(({ wall }) => wall <= clusterState.wall - MOVED_MS) ?? past[0];
  const moved = useMemo(() => movedSince(before?.clusterState.map, map), [before?.clusterState.map, map]);
  if (map === undefined)
    return (
      <section class="panel shards">
        <h2>Shards</h2>
        <p class="quiet">
          {isGossipOnly(clusterState) ? 'This node does not track the shard map.' : 'There is no shard map yet.'}
        </p>
      </section>
    );
  const groups = groupsOf(clusterState, map, grouping, load.response?.nodes ?? []);
  const grayed = findUnservingOwners(clusterState).map((isUnserving) => isUnserving || broken !== undefined);
  const colored = new Set(groups.filter((_, owner) => grayed[owner] !== true));
  const { shard, note } = lookUpKey(map, key, type);
  const counts = new Map<string, number>();
  for (const [owner, group] of groups.entries())
    counts.set(group, (counts.get(group) ?? 0) + (shardCounts(map)[owner] ?? 0));
  const names = [...counts].sort((a, b) => b[1] - a[1] || (labels.of(a[0]) < labels.of(b[0]) ? -1 : 1));
  return (
    <section class="panel shards" aria-labelledby="shards">
      <div class="head">
        <h2 id="shards">Shards</h2>
        <fieldset class="choice">
          <legend>Color by</legend>
          {GROUPINGS.map((one) => (
            <label key={one}>
              <input type="radio" name="grouping" checked={grouping === one} onChange={() => setGrouping(one)} />
              {one}
            </label>
          ))}
        </fieldset>
      </div>
      <LookUp map={map} text={key} shard={shard} note={note} type={type} onType={setType} onInput={setKey} />
      <LoadState polled={load} what="The measured loads" />
      {grayed.includes(true) && <p class="unserved">{explainGray(clusterState, broken !== undefined)}</p>}
      <ShardCanvas map={map} groups={groups} grayed={grayed} lit={lit} marked={shard} moved={moved} colors={colors} />
      {map.nextShardCount > 0 && <p class="quiet">During the resize, the owners share {shardTotalText(map)}.</p>}
      <ul class="owners" aria-label={`Shards by ${grouping}`}>
        {names.slice(0, OWNERS_MAX).map(([name, count]) => (
          <li key={name}>
            <button
              type="button"
              aria-pressed={lit === name}
              onMouseEnter={() => setLit(name)}
              onMouseLeave={() => setLit(undefined)}
              onFocus={() => setLit(name)}
              onBlur={() => setLit(undefined)}
            >
              <i style={{ background: colored.has(name) ? colors.of(name) : unservedColor(groups.indexOf(name)) }} />
              <NodeName id={name} label={grouping === 'owner' ? labels.of(name) : name} /> <b>{countText(count)}</b>
            </button>
          </li>
        ))}
        {names.length > OWNERS_MAX && (
          <li>
            <a href="#/members">and {names.length - OWNERS_MAX} more</a>
          </li>
        )}
      </ul>
    </section>
  );
}

function explainGray(clusterState: ClusterState, isDisconnected: boolean): string {
  if (isDisconnected) return 'The map may be out of date.';
  return isLeaderless(clusterState)
    ? 'This node has no leader, so it serves no shards. The last known owners are listed below, and may be stale.'
    : 'Gray shards are not served, because their owner is down.';
}

function movedSince(old: ShardMapState | undefined, map: ShardMapState | undefined): readonly number[] {
  const isSame = old?.version === map?.version || old?.shardCount !== map?.shardCount;
  return old === undefined || map === undefined || isSame ? [] : movedBetween(old, map);
}

function groupsOf(
  { members, node: { settings } }: ClusterState,
  map: ShardMapState,
  grouping: Grouping,
  measured: readonly { readonly nodeId: string; readonly load: number }[],
): readonly string[] {
  if (grouping === 'owner') return map.owners.map(({ node }) => node);
  const mean = measured.reduce((sum, { load }) => sum + load, 0) / measured.length;
  const loads = new Map(measured.map(({ nodeId, load }) => [nodeId, load / mean]));
  if (grouping === 'load' && mean > 0) return map.owners.map(({ node }) => loadText(loads.get(node) ?? 0));
  if (grouping === 'load') return relativeLoads(map, settings?.costs ?? []).map(loadText);
  const zones = new Map(members.map(({ name, tags }) => [name, tags[TAG_ZONE]]));
  return map.owners.map(({ node }) => zones.get(node) ?? 'no zone');
}

function loadText(load: number): string {
  const percent = Math.round(load * 20) * 5;
  return percent === 100 ? 'average' : `${percent}% of average`;
}

interface LookUpProps extends KeyLookup {
  readonly map: ShardMapState;
  readonly text: string;
  readonly type: LookupType;
  readonly onType: (type: LookupType) => void;
  readonly onInput: (text: string) => void;
}

function LookUp({ map, text, shard, note, type, onType, onInput }: LookUpProps): JSX.Element {
  const found = shard === undefined ? undefined : shardAt(map, shard);
  const labels = useNodeLabels();
  return (
    <div class="lookup">
      <label for="key">Find the owner of a key</label>
      <input
        id="key"
        type="search"
        value={text}
        placeholder="cart-17"
        autocomplete="off"
        spellcheck={false}
        onInput={({ currentTarget }) => onInput(currentTarget.value)}
      />
      <fieldset class="choice">
        <legend>Type</legend>
        {Object.entries(LOOKUP_TYPES).map(([one, { label }]) => (
          <label key={one}>
            <input type="radio" name="key-type" checked={type === one} onChange={() => onType(one as LookupType)} />
            {label}
          </label>
        ))}
      </fieldset>
      <output for="key">
        {shard === undefined ? (
          <span class="quiet">{note}</span>
        ) : found === undefined ? (
          `Shard numbers range from 0 to ${map.shardCount - 1}.`
        ) : (
          <>
            Shard <b>{found.shard}</b>, owned by{' '}
            <b>
              <NodeLink id={found.owner} label={labels.of(found.owner)} />
            </b>
            , epoch <b>{found.epoch}</b>,{' '}
            {found.standbys.length === 0 ? 'no standby' : `standby ${found.standbys.map(labels.of).join(', ')}`}
            {note !== '' && <span class="quiet"> ({note})</span>}
          </>
        )}
      </output>
    </div>
  );
}
