/** The entry point of the web console, which every node serves on its HTTP port. */
import { type JSX, render } from 'preact';
import { useMemo } from 'preact/hooks';
import { OwnerColors } from '../view/owner-colors.ts';
import { findOutage } from '../view/outage.ts';
import { ProposedAction } from './action-button.tsx';
import { Freshness, LinkState, OutageBanner } from './banners.tsx';
import { PageContext, usePageState, useRoute } from './hooks.ts';
import { QueuesView, SchedulesView } from './jobs.tsx';
import { keepFocus } from './keep-focus.ts';
import { KeysView } from './keys.tsx';
import { LocksView } from './locks.tsx';
import { MemberView } from './member.tsx';
import { MembersView } from './members.tsx';
import { Overview } from './overview.tsx';
import { PlacementView } from './placement.tsx';
import { RoutingView } from './routing.tsx';
import { SecurityView } from './security.tsx';
import { ServicesView } from './services.tsx';
import { PageStore } from './store.ts';
import { TasksView } from './tasks.tsx';

const VIEWS: readonly (readonly [view: string, title: string])[] = [
  ['', 'Overview'],
  ['members', 'Members'],
  ['shards', 'Shards'],
  ['services', 'Services'],
  ['tasks', 'Tasks'],
  ['keys', 'Keys'],
  ['locks', 'Locks'],
  ['queues', 'Queues'],
  ['schedules', 'Schedules'],
  ['routing', 'Routing'],
  ['security', 'Security'],
];

function Page(): JSX.Element {
  const place = useRoute();
  const { clusterState, broken } = usePageState();
  const outage = useMemo(() => clusterState && findOutage(clusterState), [clusterState]);
  const shown = place.view === 'member' ? 'members' : place.view;
  const title = VIEWS.find(([view]) => view === shown)?.[1] ?? 'Overview';
  const alarm = broken !== undefined ? 'Disconnected: ' : outage !== undefined ? 'Critical: ' : '';
  document.title = clusterState === undefined ? 'funknode' : `${alarm}${title} – ${clusterState.node.cluster}`;
  return (
    <>
      <header class="top">
        <div class="brand">
          <img src="console/icon.svg" alt="" width="22" height="22" />
          <span>{clusterState?.node.cluster ?? 'funknode'}</span>
        </div>
        <nav aria-label="Views">
          {VIEWS.map(([view, name]) => (
            <a key={view} href={`#/${view}`} aria-current={view === shown ? 'page' : undefined}>
              {name}
            </a>
          ))}
        </nav>
        <Freshness outage={outage} />
      </header>
      <LinkState />
      {/* The overview already shows this finding at the top. */}
      {outage !== undefined && broken === undefined && title !== 'Overview' && <OutageBanner outage={outage} />}
      <main class={broken === undefined ? undefined : 'stale'}>
        {clusterState === undefined || broken?.needsLogin === true ? <Waiting /> : <View view={place.view} />}
      </main>
      <ProposedAction />
    </>
  );
}

function View({ view }: { readonly view: string }): JSX.Element {
  switch (view) {
    case 'members':
      return <MembersView />;
    case 'member':
      return <MemberView />;
    case 'shards':
      return <PlacementView />;
    case 'services':
      return <ServicesView />;
    case 'tasks':
      return <TasksView />;
    case 'keys':
      return <KeysView />;
    case 'locks':
      return <LocksView />;
    case 'queues':
      return <QueuesView />;
    case 'schedules':
      return <SchedulesView />;
    case 'routing':
      return <RoutingView />;
    case 'security':
      return <SecurityView />;
    default:
      return <Overview />;
  }
}

function Waiting(): JSX.Element | null {
  const { broken } = usePageState();
  return broken === undefined ? <p class="quiet pad">Connecting…</p> : null;
}

const store: PageStore = new PageStore();
store.run();
const place: HTMLElement | null = document.getElementById('page');
if (place !== null) {
  place.replaceChildren();
  keepFocus(place);
  render(
    <PageContext.Provider value={{ store, colors: new OwnerColors() }}>
      <Page />
    </PageContext.Provider>,
    place,
  );
}
