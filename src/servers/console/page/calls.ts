/** Requests data that the node's change stream does not include. */
import type { ManagementPermission } from '../../../model/security/access.ts';

/** The current user, as identified by the node. */
export interface PageCaller {
  readonly isEnforced: boolean;
  readonly user: string;
  readonly rights: readonly ManagementPermission[];
  /** Explains why actions are unavailable. It is empty if they are available. */
  readonly why: string;
}

/**
 * Calls a gRPC method, such as `funk.v1.Node/Drain`, on `node`, which defaults to the node that serves the page. On
 * failure, it rejects with a human-readable error.
 */
export async function callNode<Response>(method: string, request: object, node?: string): Promise<Response> {
  const response = await fetch('console/ask', {
    method: 'POST',
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify({ method, request, node }),
  }).catch(() => undefined);
  if (response === undefined)
    throw new Error('the node did not respond, so the request may or may not have taken effect');
  const text = await response.text();
  // Errors from the HTTP server itself are plain text.
  if (!text.startsWith('{')) throw new Error(text.trim());
  const parsed = JSON.parse(text) as { readonly response?: Response; readonly problem?: string };
  if (parsed.response === undefined) throw new Error(parsed.problem ?? 'the node returned an empty response');
  return parsed.response;
}

/** Fetches JSON from the node. On failure, it rejects with a human-readable error. */
export async function fetchFromNode<Response extends object>(path: string, signal?: AbortSignal): Promise<Response> {
  const response = await fetch(path, { cache: 'no-store', signal: signal ?? null }).catch(() => undefined);
  if (response === undefined) throw new Error('the node is not responding');
  const text = await response.text();
  if (!text.startsWith('{')) throw new Error(text.trim());
  const parsed = JSON.parse(text) as Response & { readonly problem?: string };
  if (parsed.problem !== undefined) throw new Error(parsed.problem);
  return parsed;
}

export async function readJson<Response>(path: string): Promise<Response | undefined> {
  const response = await fetch(path, { cache: 'no-store' }).catch(() => undefined);
  return response?.ok === true ? ((await response.json()) as Response) : undefined;
}

/** Decodes base64 to text. Returns undefined for binary data. */
export function decodeBase64Text(base64: string): string | undefined {
  const bytes = Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));
  try {
    const text = new TextDecoder('utf-8', { fatal: true }).decode(bytes);
    return /[\u0000-\u0008\u000e-\u001f]/.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}
