/** The status indicator and the banners, which every view shows. */
import type { JSX } from 'preact';
import { formatDuration } from '../../../model/text/durations.ts';
import type { Finding } from '../../../model/health/finding.ts';
import { otherConsoles } from '../view/other-consoles.ts';
import { isGossipOnly, isLeaderless } from '../view/outage.ts';
import { clockText } from '../view/times.ts';
import { Advice } from './finding.tsx';
import { useNodeLabels, usePageState, usePageContext, useElapsedSince } from './hooks.ts';
import { NodeLink } from './node-name.tsx';
import type { PageState } from './store.ts';
import { UnsavedEdits } from './unsaved-edits.tsx';

const INDICATORS = {
  old: 'Disconnected',
  past: 'Past state',
  outage: 'Critical',
  gossip: 'Gossip only',
  live: 'Live',
} as const;

function indicatorState(
  { clusterState, broken, viewedAt }: PageState,
  outage: Finding | undefined,
): keyof typeof INDICATORS {
  if (broken !== undefined) return 'old';
  if (viewedAt !== undefined) return 'past';
  if (outage !== undefined) return 'outage';
  return clusterState !== undefined && isGossipOnly(clusterState) ? 'gossip' : 'live';
}

export function Freshness({ outage }: { readonly outage: Finding | undefined }): JSX.Element {
  const known = usePageState();
  const labels = useNodeLabels();
  const { clusterState, broken, caller } = known;
  if (clusterState === undefined || broken?.needsLogin === true) return <span class="fresh" />;
  const state = indicatorState(known, outage);
  const label = state === 'outage' && isLeaderless(clusterState) ? 'No leader' : INDICATORS[state];
  return (
    <span class={`fresh ${state}`}>
      <i aria-hidden="true" /> <b>{label}</b> {state === 'old' ? 'from' : 'as seen by'}{' '}
      <NodeLink id={clusterState.node.id} label={labels.of(clusterState.node.id)} />
      {caller !== undefined && caller.user !== '' && ` · logged in as ${caller.user}`}
      {caller?.isEnforced === true && caller.user === '' && !caller.rights.includes('operate') && (
        <>
          {' · '}
          <a href="console/login">Log in</a>
        </>
      )}
    </span>
  );
}

export function OutageBanner({ outage: { forMs: _, ...outage } }: { readonly outage: Finding }): JSX.Element {
  const labels = useNodeLabels();
  return (
    <div class="strip outage" role="alert">
      <b>{labels.inText(outage.text)}</b> <Advice finding={outage} />
    </div>
  );
}

/** Shows a banner with the age of the data if updates have stopped, or a notice if the user is viewing a past state. */
export function LinkState(): JSX.Element | null {
  const { store } = usePageContext();
  const { clusterState, broken, heardAt, viewedAt, drafts } = usePageState();
  const age = useElapsedSince(heardAt);
  const labels = useNodeLabels();
  if (broken?.needsLogin === true)
    return (
      <div class="strip old" role="alert">
        <b>Access denied: {broken.reason}.</b>{' '}
        <button type="button" onClick={() => location.reload()}>
          Log in again
        </button>
        <UnsavedEdits />
      </div>
    );
  if (broken !== undefined) {
    const others = clusterState === undefined ? [] : otherConsoles(clusterState);
    const hasEdits = drafts.size > 0;
    const target = hasEdits ? '_blank' : undefined;
    return (
      <div class="strip old" role="alert">
        <b>Not connected: {broken.reason}.</b>
        {clusterState !== undefined && ` The data below is ${formatDuration(age, 'short')} old.`}
        {!broken.isRefused && ' Reconnecting…'}
        {hasEdits && ' You have unsaved edits, which exist only in this tab.'}
        {others.length > 0 && (
          <span>
            {' '}
            {hasEdits ? 'Open another node in a new tab:' : 'Switch to another node:'}{' '}
            {others.slice(0, 4).map(({ name, origin }) => (
              <a key={name} href={`${origin}/${location.hash}`} target={target}>
                {labels.of(name)}
              </a>
            ))}
          </span>
        )}{' '}
        <a href="?plain" target={target}>
          Plain status page
        </a>
        <UnsavedEdits />
      </div>
    );
  }
  if (viewedAt === undefined) return null;
  return (
    <div class="strip past" role="status">
      You are viewing the cluster as it was at {clockText(viewedAt)}.{' '}
      <button type="button" onClick={() => store.viewAt(undefined)}>
        Return to live view
      </button>
    </div>
  );
}
