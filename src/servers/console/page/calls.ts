/** Requests data that the node's change stream does not include. */
import { fromBase64 } from '../view/base64.ts';

/** The node could not be reached, or did not respond in time. Any other error is the node's own refusal. */
export class NoResponseError extends Error {}
/** The user may not make the request. Repeating it would only fill the audit log. */
export class DeniedError extends Error {}

export const NO_RESPONSE = 'the node is not responding';

/** The node never uses these statuses, but a proxy in front of it does. */
export function isProxyError(status: number): boolean {
  return status === 502 || status === 504;
}

interface CallOptions {
  readonly signal: AbortSignal;
  /** The node to call. The default is the node that serves the page. */
  readonly node?: string;
}

/** Calls a gRPC method, such as `funk.v1.Node/Drain`. On failure, it rejects with a human-readable error. */
export async function callNode<Response>(
  method: string,
  request: object,
  { signal, node }: CallOptions,
): Promise<Response> {
  const post = {
    method: 'POST',
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify({ method, request, node }),
  };
  return (await fetchFromNode<{ readonly response: Response }>('console/ask', signal, post)).response;
}

/** Fetches JSON from the node. On failure, it rejects with a human-readable error. */
export async function fetchFromNode<Response extends object>(
  path: string,
  signal: AbortSignal,
  init: RequestInit = {},
): Promise<Response> {
  const { status, text } = await fetch(path, { ...init, cache: 'no-store', signal })
    .then(async (response) => ({ status: response.status, text: await response.text() }))
    .catch(() => ({ status: 502, text: '' }));
  if (isProxyError(status)) throw new NoResponseError(NO_RESPONSE);
  const Failure = status === 401 || status === 403 ? DeniedError : Error;
  // Errors from the HTTP server itself are plain text.
  if (!text.startsWith('{')) throw new Failure(text.trim() || 'the node returned an empty response');
  const parsed = JSON.parse(text) as Response & { readonly problem?: string };
  if (parsed.problem !== undefined) throw new Failure(parsed.problem);
  return parsed;
}

/** Decodes base64 to text. Returns undefined for binary data. */
export function decodeBase64Text(base64: string): string | undefined {
  try {
    const text = new TextDecoder('utf-8', { fatal: true }).decode(fromBase64(base64));
    return /[\u0000-\u0008\u000e-\u001f]/.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}
