/** The default view, which shows whether the cluster is healthy and, if not, what to do. */
import type { JSX } from 'preact';
import { TAG_ROLE } from '../../../model/gossip/tags.ts';
import type { Finding } from '../../../model/health/finding.ts';
import { type ClusterFacts, toleratedFailures } from '../../../model/health/cluster-facts.ts';
import { diagnoseCluster } from '../../../model/health/verdict.ts';
import { toClusterFacts, type ClusterState, voterNames } from '../view/cluster-state.ts';
import { isGossipOnly, isLeaderless } from '../view/outage.ts';
import { downMembersNote, shardsNote, toleranceNote } from '../view/summary.ts';
import { countText, formatExpiry } from '../view/times.ts';
import { nextCertificate, VITALS_NAMES_MAX } from '../view/vitals.ts';
import { Fact } from './fact.tsx';
import { Advice } from './finding.tsx';
import { useNodeLabels, usePageState, useElapsedSince } from './hooks.ts';
import { NodeLink, NodeName } from './node-name.tsx';
import { newestTimelineEvents } from './store.ts';
import { ShardsPanel } from './shards-panel.tsx';
import { Timeline } from './timeline.tsx';
import { useVitals } from './use-vitals.ts';

export function Overview(): JSX.Element | null {
  const { clusterState, broken } = usePageState();
  if (clusterState === undefined) return null;
  const facts = toClusterFacts(clusterState);
  return (
    <>
      {broken === undefined ? <Verdict facts={facts} /> : <UnknownHealth node={clusterState.node.id} />}
      <Facts clusterState={clusterState} facts={facts} />
      <div class="columns">
        <ShardsPanel clusterState={clusterState} />
        <Timeline />
      </div>
    </>
  );
}

const RECENT_MS = 15_000;
const RECENT_MAX = 3;

const SEVERITY_LABELS: Readonly<Record<Finding['severity'], string>> = {
  fault: 'Critical',
  warning: 'Warning',
  notice: 'Notice',
  healthy: 'Healthy',
};

function Verdict({ facts }: { readonly facts: ClusterFacts }): JSX.Element {
  const [worst, ...others] = diagnoseCluster(facts);
  const labels = useNodeLabels();
  return (
    <section class={`verdict ${worst.severity}`} aria-labelledby="verdict">
      <div role="status">
        <p class="word">{SEVERITY_LABELS[worst.severity]}</p>
        <h1 id="verdict">{labels.inText(worst.text)}</h1>
        <Advice finding={worst} />
      </div>
      <Recent />
      {others.length > 0 && (
        <ul>
          {others.map((finding) => (
            <li key={finding.text} class={finding.severity}>
              <b>{SEVERITY_LABELS[finding.severity]}:</b> {labels.inText(finding.text)} <Advice finding={finding} />
            </li>
          ))}
        </ul>
      )}
    </section>
  );
}

/** Replaces the health summary while the page is disconnected, because the last summary may be out of date. */
function UnknownHealth({ node }: { readonly node: string }): JSX.Element {
  const labels = useNodeLabels();
  return (
    <section class="verdict unknown" aria-labelledby="verdict">
      <p class="word">Unknown</p>
      <h1 id="verdict">
        The health of the cluster is unknown, because this page is not connected to {labels.of(node)}.
      </h1>
    </section>
  );
}

/**
 * Shows recent events. A leader or shard map change appears here before gossip has confirmed the failure that caused
 * it, so the user finds out immediately.
 */
function Recent(): JSX.Element | null {
  const labels = useNodeLabels();
  const { past, heardAt, clusterState, viewedAt } = usePageState();
  const now = (clusterState?.wall ?? 0) + useElapsedSince(heardAt);
  const recent = newestTimelineEvents(past).filter(({ at }) => now - at < RECENT_MS);
  if (recent.length === 0 || viewedAt !== undefined) return null;
  return (
    <p class="recent">
      <b>Just now:</b>{' '}
      {recent
        .slice(0, RECENT_MAX)
        .map(({ text }) => labels.inText(text))
        .join('; ')}
      .
    </p>
  );
}

function Facts({
  clusterState,
  facts,
}: {
  readonly clusterState: ClusterState;
  readonly facts: ClusterFacts;
}): JSX.Element {
  const { node, map } = clusterState;
  const labels = useNodeLabels();
  const alive = clusterState.members.filter(({ status }) => status === 'alive').length;
  const voters = voterNames(clusterState).length;
  const leaderless = isLeaderless(clusterState);
  const liveMembers = (
    <Fact name="Live members" note={downMembersNote(clusterState)}>
      <a href="#/members">{countText(alive)}</a>
    </Fact>
  );
  if (isGossipOnly(clusterState))
    return (
      <dl class="facts">
        {liveMembers}
        <PolledFacts clusterState={clusterState} />
      </dl>
    );
  return (
    <dl class="facts">
      <Fact name="Leader" note={`term ${node.term}`} isBad={leaderless}>
        {node.leader === '' ? 'none' : <NodeLink id={node.leader} label={labels.of(node.leader)} />}
      </Fact>
      <Fact name="Voters" note={toleranceNote(facts)} isBad={(toleratedFailures(facts) ?? 0) < 0}>
        {voters === 0 ? 'unknown' : voters}
      </Fact>
      {liveMembers}
      <Fact name="Shards" note={shardsNote(clusterState, facts)} isBad={leaderless || facts.unserved > 0}>
        {map === undefined ? (leaderless ? 'unknown' : 'none yet') : countText(map.shardCount)}
      </Fact>
      <Fact
        name="Restart permit"
        note={node.permit === null ? 'no planned restart' : `held by ${labels.of(node.permit.holder)}`}
      >
        {node.permit === null ? 'not held' : <NodeName id={node.permit.node} label={labels.of(node.permit.node)} />}
      </Fact>
      <PolledFacts clusterState={clusterState} />
    </dl>
  );
}

const VITALS_MS = 60_000;

/**
 * Shows version and certificate information, which is not available through gossip. In a large cluster, only the voters
 * and a subset of the other nodes are queried.
 */
function PolledFacts({ clusterState: { node, members, wall } }: { readonly clusterState: ClusterState }): JSX.Element {
  const labels = useNodeLabels();
  const nodes = members.filter(({ status, tags }) => status !== 'left' && TAG_ROLE in tags);
  const names = [
    ...new Set([node.id, ...voterNames({ members }), ...nodes.slice(0, VITALS_NAMES_MAX).map(({ name }) => name)]),
  ];
  const known = new Map([...(useVitals(names, VITALS_MS).response ?? [])].filter(([name]) => names.includes(name)));
  const reportedVersions = [...known.values()].flatMap((vitals) => vitals?.version ?? []);
  const versions = [...new Set([node.version, ...reportedVersions])].sort();
  const coverage =
    reportedVersions.length >= nodes.length
      ? 'on all nodes'
      : `on ${Math.max(1, reportedVersions.length)} of ${countText(nodes.length)} nodes`;
  const next =
    nextCertificate(known) ?? (node.certificate && { name: node.id, leftMs: node.certificate.endsAt - wall });
  return (
    <>
      <Fact name={versions.length === 1 ? 'Version' : 'Versions'} note={coverage}>
        {versions.join(', ')}
      </Fact>
      <Fact
        name={next === null ? 'TLS' : 'Next certificate expiry'}
        note={next === null ? 'not encrypted' : `on ${labels.of(next.name)}`}
      >
        {next === null ? 'off' : formatExpiry(next.leftMs)}
      </Fact>
    </>
  );
}
