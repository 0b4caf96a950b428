/** Asks the node for what its stream does not tell. */
import type { ManagementRight } from '../../../model/access.ts';

/** Who looks at the page, as the node sees it. */
export interface PageCaller {
  readonly isEnforced: boolean;
  readonly user: string;
  readonly rights: readonly ManagementRight[];
  /** Why there are no actions; empty otherwise. */
  readonly why: string;
}

/** `method`: `funk.v1.Node/Drain`. `node`: who is to answer; that of the page unless given. Rejects with an error whose message is for people. */
export async function ask<Response>(method: string, request: object, node?: string): Promise<Response> {
  const answer = await fetch('console/ask', {
    method: 'POST',
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify({ method, request, node }),
  }).catch(() => undefined);
  if (answer === undefined)
    throw new Error('the node did not respond, so the request may or may not have taken effect');
  const text = await answer.text();
  // A refusal by the server itself is plain text.
  if (!text.startsWith('{')) throw new Error(text.trim());
  const told = JSON.parse(text) as { readonly response?: Response; readonly problem?: string };
  if (told.response === undefined) throw new Error(told.problem ?? 'the node returned an empty response');
  return told.response;
}

/** Rejects with an error whose message is for people. */
export async function readTold<Response extends object>(path: string, signal?: AbortSignal): Promise<Response> {
  const answer = await fetch(path, { cache: 'no-store', signal: signal ?? null }).catch(() => undefined);
  if (answer === undefined) throw new Error('the node is not responding');
  const text = await answer.text();
  if (!text.startsWith('{')) throw new Error(text.trim());
  const told = JSON.parse(text) as Response & { readonly problem?: string };
  if (told.problem !== undefined) throw new Error(told.problem);
  return told;
}

export async function readJson<Response>(path: string): Promise<Response | undefined> {
  const answer = await fetch(path, { cache: 'no-store' }).catch(() => undefined);
  return answer?.ok === true ? ((await answer.json()) as Response) : undefined;
}

/** Undefined for bytes that are no text. */
export function textOf(base64: string): string | undefined {
  const bytes = Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));
  try {
    const text = new TextDecoder('utf-8', { fatal: true }).decode(bytes);
    return /[\u0000-\u0008\u000e-\u001f]/.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}
