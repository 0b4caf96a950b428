/** The console: what every node shows to a browser at its HTTP port. */
import { type JSX, render } from 'preact';
import { Colours } from '../view/colours.ts';
import { ageText, clockText } from '../view/times.ts';
import { ProposedAction } from './action-button.tsx';
import { Parts, useKnown, useParts, usePlace, useSinceHeard } from './hooks.ts';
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
import { othersOf, Store } from './store.ts';

const VIEWS: readonly (readonly [view: string, title: string])[] = [
  ['', 'Overview'],
  ['members', 'Members'],
  ['shards', 'Shards'],
  ['services', 'Services'],
  ['keys', 'Keys'],
  ['locks', 'Locks'],
  ['routing', 'Routing'],
  ['security', 'Security'],
];

function Page(): JSX.Element {
  const place = usePlace();
  const { picture } = useKnown();
  const shown = place.view === 'member' ? 'members' : place.view;
  const title = VIEWS.find(([view]) => view === shown)?.[1] ?? 'Overview';
  document.title = picture === undefined ? 'funknode' : `${title} – ${picture.node.cluster}`;
  return (
    <>
      <header class="top">
        <div class="brand">
          <img src="console/icon.svg" alt="" width="22" height="22" />
          <span>{picture?.node.cluster ?? 'funknode'}</span>
        </div>
        <nav aria-label="Views">
          {VIEWS.map(([view, name]) => (
            <a key={view} href={`#/${view}`} aria-current={view === shown ? 'page' : undefined}>
              {name}
            </a>
          ))}
        </nav>
        <Freshness />
      </header>
      <LinkState />
      <main>{picture === undefined ? <Waiting /> : <View view={place.view} />}</main>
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
    case 'keys':
      return <KeysView />;
    case 'locks':
      return <LocksView />;
    case 'routing':
      return <RoutingView />;
    case 'security':
      return <SecurityView />;
    default:
      return <Overview />;
  }
}

function Waiting(): JSX.Element | null {
  const { broken } = useKnown();
  return broken === undefined ? <p class="quiet pad">Asking the node …</p> : null;
}

function Freshness(): JSX.Element {
  const { picture, broken, lookingAt } = useKnown();
  const state = broken !== undefined ? 'old' : lookingAt !== undefined ? 'past' : 'live';
  if (picture === undefined) return <span class="fresh" />;
  return (
    <span class={`fresh ${state}`}>
      <i aria-hidden="true" /> {state === 'live' ? 'live' : state === 'past' ? 'past' : 'old'}, as{' '}
      <a href={`#/member/${encodeURIComponent(picture.node.id)}`}>{picture.node.id}</a> sees it
    </span>
  );
}

/** Says how old the picture is once there is no news, or that the past is shown. */
function LinkState(): JSX.Element | null {
  const { store } = useParts();
  const { picture, broken, heardAt, lookingAt } = useKnown();
  const age = useSinceHeard(heardAt);
  if (broken !== undefined) {
    const others = othersOf(picture);
    return (
      <div class="strip old" role="alert">
        {picture === undefined ? '' : `This picture is ${ageText(age)} old: `}
        {broken.reason}.{broken.isRefused ? '' : ' Trying again.'}
        {others.length > 0 && (
          <span>
            {' '}
            Go on with{' '}
            {others.slice(0, 4).map(({ name, url }) => (
              <a key={name} href={`${url}/${location.hash}`}>
                {name}
              </a>
            ))}
          </span>
        )}{' '}
        <a href="?plain">Plain page</a>
      </div>
    );
  }
  if (lookingAt === undefined) return null;
  return (
    <div class="strip past" role="status">
      This is the cluster as it was at {clockText(lookingAt)}.{' '}
      <button type="button" onClick={() => store.lookAt(undefined)}>
        Back to now
      </button>
    </div>
  );
}

const store: Store = new Store();
store.run();
const place: HTMLElement | null = document.getElementById('page');
if (place !== null) {
  place.replaceChildren();
  keepFocus(place);
  render(
    <Parts.Provider value={{ store, colours: new Colours() }}>
      <Page />
    </Parts.Provider>,
    place,
  );
}
