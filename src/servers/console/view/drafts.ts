/**
 * The unsaved edits of tasks. Each node's console has its own origin, and so its own storage in the browser. The edits
 * therefore reach another node in the URL's fragment, which browsers do not send to servers.
 */
import type { TaskValue } from './task-actions.ts';

export type Drafts = ReadonlyMap<string, TaskValue>;

const MARK = '#drafts=';

export function withDrafts(hash: string, drafts: Drafts): string {
  return drafts.size === 0 ? hash : `${hash || '#/'}${MARK}${encodeURIComponent(JSON.stringify([...drafts]))}`;
}

/** Reverses {@link withDrafts}. Anyone can write a link, so malformed drafts are dropped. */
export function splitDrafts(full: string): { readonly hash: string; readonly drafts: Drafts } {
  const at = full.lastIndexOf(MARK);
  if (at < 0) return { hash: full, drafts: new Map() };
  const hash = full.slice(0, at);
  try {
    const entries = JSON.parse(decodeURIComponent(full.slice(at + MARK.length))) as [string, TaskValue][];
    const valid = entries.filter(([, { json, revision }]) => typeof json === 'string' && typeof revision === 'number');
    return { hash, drafts: new Map(valid) };
  } catch {
    return { hash, drafts: new Map() };
  }
}
