/**
 * Follows a request's first redirect as `fetch` would (https://fetch.spec.whatwg.org/#http-redirect-fetch). If `fetch`
 * followed it, a failure of the next connection would look as if the request had never been sent.
 */
const REDIRECT_STATUSES: readonly number[] = [301, 302, 303, 307, 308];
const BODY_HEADERS = ['content-encoding', 'content-language', 'content-length', 'content-location', 'content-type'];
const ORIGIN_HEADERS = ['authorization', 'cookie', 'host', 'proxy-authorization'];

export function isRedirect({ status, headers }: Response): boolean {
  return REDIRECT_STATUSES.includes(status) && headers.has('location');
}

/** `from` and `init` describe the request that got the `redirect`. Its body must not be a stream. */
export async function followRedirect(
  redirect: Response,
  from: URL,
  init: RequestInit,
  send: (url: URL, init: RequestInit) => Promise<Response>,
): Promise<Response> {
  await discardBody(redirect);
  const url = new URL(Buffer.from(redirect.headers.get('location') ?? '', 'latin1').toString(), from);
  if (url.protocol !== 'http:' && url.protocol !== 'https:')
    throw new TypeError('fetch failed', { cause: new Error(`cannot follow a redirect to a ${url.protocol} URL`) });
  const method = init.method?.toUpperCase() ?? 'GET';
  const becomesGet = redirect.status === 303 ? method !== 'HEAD' : redirect.status < 303 && method === 'POST';
  const headers = new Headers(init.headers);
  if (becomesGet) for (const name of BODY_HEADERS) headers.delete(name);
  if (url.origin !== from.origin) for (const name of ORIGIN_HEADERS) headers.delete(name);
  const response = await send(url, { ...init, headers, ...(becomesGet && { method: 'GET', body: null }) });
  return Object.defineProperty(response, 'redirected', { value: true });
}

/** An unread body would block its connection. Errors are ignored, so that a truncated body does not fail the request. */
export async function discardBody({ body }: Response): Promise<void> {
  try {
    await body?.cancel();
  } catch {
    // The body of a third-party `fetch` may also lack `cancel`.
  }
}
