/** Hooks that give the views access to the page's state. */
import { createContext } from 'preact';
import { useContext, useEffect, useState } from 'preact/hooks';
import { type NodeLabels, nodeLabels } from '../view/node-labels.ts';
import type { OwnerColors } from '../view/owner-colors.ts';
import type { PageState, PageStore } from './store.ts';

export interface PageDependencies {
  readonly store: PageStore;
  readonly colors: OwnerColors;
}

export const PageContext: preact.Context<PageDependencies | undefined> = createContext<PageDependencies | undefined>(
  undefined,
);

export function usePageContext(): PageDependencies {
  const parts = useContext(PageContext);
  if (parts === undefined) throw new Error('usePageContext must be called inside PageContext.Provider');
  return parts;
}

export function usePageState(): PageState {
  const { store } = usePageContext();
  const [known, setKnown] = useState(store.known);
  useEffect(() => {
    setKnown(store.known);
    return store.subscribe(() => setKnown(store.known));
  }, [store]);
  return known;
}

export function useNodeLabels(): NodeLabels {
  return nodeLabels(usePageState().clusterState?.members ?? []);
}

/**
 * Returns the time in milliseconds since `heardAt`. It re-renders periodically, so that displayed ages keep advancing
 * even when the state does not change.
 */
export function useElapsedSince(heardAt: number, everyMs: number = 1_000): number {
  const [now, setNow] = useState(performance.now());
  useEffect(() => {
    const timer = setInterval(() => setNow(performance.now()), everyMs);
    return () => clearInterval(timer);
  }, [everyMs]);
  return Math.max(0, now - heardAt);
}

export interface PageRoute {
  /** The view, such as `members` in `#/members?find=web`. */
  readonly view: string;
  /** The name, such as `n1` in `#/member/n1`. */
  readonly name: string;
  readonly query: URLSearchParams;
}

export function parseRoute(hash: string): PageRoute {
  const [path = '', query = ''] = hash.replace(/^#\/?/, '').split(/\?(.*)/s);
  const [view = '', name = ''] = path.split('/');
  return { view, name: decoded(name), query: new URLSearchParams(query) };
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text; // The URL is malformed, probably because it was typed by hand.
  }
}

/** Returns the link to a route with some parameters changed. An empty value removes a parameter. */
export function hrefWith({ view, name, query }: PageRoute, changes: Readonly<Record<string, string>>): string {
  const fields = Object.entries({ ...Object.fromEntries(query), ...changes }).filter(([, value]) => value !== '');
  const path = name === '' ? view : `${view}/${encodeURIComponent(name)}`;
  return fields.length === 0 ? `#/${path}` : `#/${path}?${new URLSearchParams(fields)}`;
}

/** Replaces the current history entry, so that typing does not fill the browser history. */
export function replaceRoute(href: string): void {
  history.replaceState(null, '', href);
  dispatchEvent(new HashChangeEvent('hashchange'));
}

export function useRoute(): PageRoute {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    const follow = (): void => setHash(location.hash);
    // The route may have changed between the render and this effect.
    follow();
    addEventListener('hashchange', follow);
    return () => removeEventListener('hashchange', follow);
  }, []);
  return parseRoute(hash);
}
