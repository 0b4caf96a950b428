/** An HTTP application that responds according to the `X-Plan` header, and reports what it saw of the request. */
import { createHash } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { fieldLines } from '../../routing/server/raw-http.ts';
import type { Header } from '../awkward-values.ts';

export interface HttpPlan {
  readonly status: number;
  readonly phrase: string;
  readonly headers: readonly Header[];
  readonly trailers: readonly Header[];
  readonly hasHints: boolean;
  /** The number of padding bytes after the report. */
  readonly padding: number;
  readonly hasLength: boolean;
  /** `early` responds without reading the body, and `breaks` fails in the middle of the response. */
  readonly mode: 'answers' | 'early' | 'throws' | 'rejects' | 'breaks';
}

/** The only error that the routers may report. */
export class PlannedError extends Error {}

/** Matches hop-by-hop headers, headers that a proxy may change (RFC 9110, 7.6), and the routers' own headers. */
const HOP_BY_HOP =
  /^(?:connection|keep-alive|proxy-(?:authenticate|authorization|connection)|te|trailer|transfer-encoding|upgrade|expect|date|x-forwarded-for|funknode-(?:shard|hops|map|redirect)):/;

/** Returns the header lines that must be identical with and without a proxy. */
export function endToEndLines(lines: readonly string[]): string[] {
  const named = lines
    .filter((line) => line.startsWith('connection:'))
    .flatMap((line) => line.slice('connection:'.length).split(','))
    .map((name) => `${name.trim().toLowerCase()}:`);
  return lines.filter((line) => !HOP_BY_HOP.test(line) && !named.some((name) => line.startsWith(name)));
}

export function digest(bytes: string | Uint8Array): string {
  return createHash('sha1').update(bytes).digest('hex');
}

function readPlan({ headers }: IncomingMessage): HttpPlan {
  return JSON.parse(Buffer.from(String(headers['x-plan']), 'base64').toString()) as HttpPlan;
}

function describeRequest({ method, url, rawHeaders, rawTrailers, headers }: IncomingMessage): string {
  const lines = endToEndLines(fieldLines(rawHeaders)).filter(
    (line) => !/^(?:host|cookie|x-plan):|^content-length: 0$/.test(line),
  );
  // A missing or connection-scoped `Host` is replaced by the owner's address.
  const host = headers.host?.startsWith('shop') === true && !/host/i.test(headers.connection ?? '') ? headers.host : '';
  const shown = headers['x-hides-host'] === undefined ? host : '';
  // Node.js joins repeated cookies with "; ", and whitespace at the end of a field is not part of its value.
  return JSON.stringify([method, url, shown, headers.cookie?.trimEnd(), lines, fieldLines(rawTrailers)]);
}

export function followHttpPlan(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const plan = readPlan(request);
  if (plan.mode === 'throws') throw new PlannedError();
  return respond(plan, request, response);
}

async function respond(plan: HttpPlan, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const body = plan.mode === 'early' ? Buffer.alloc(0) : await buffer(request).catch(() => undefined);
  if (body === undefined) return;
  if (plan.mode === 'rejects') throw new PlannedError();
  if (plan.hasHints) response.writeEarlyHints({ link: '</a.css>; rel=preload' });
  const report = Buffer.from(plan.mode === 'early' ? '' : describeRequest(request));
  const bytes = Buffer.concat([report, Buffer.alloc(plan.padding, '.')]);
  for (const [name, value] of plan.headers) response.appendHeader(name, value);
  response.setHeader('x-seen', digest(body));
  if (plan.hasLength) response.setHeader('content-length', bytes.length + (plan.mode === 'breaks' ? 1 : 0));
  response.writeHead(plan.status, plan.phrase);
  if (plan.mode === 'breaks') {
    response.write(bytes);
    setImmediate(() => request.socket.destroy());
    return;
  }
  response.addTrailers(plan.trailers as [string, string][]);
  response.end(bytes);
}

/**
 * Handles an upgrade request. After a 101 response, it sends the report and then echoes data until the caller has
 * finished. Any other status rejects the upgrade.
 */
export function followUpgradePlan(request: IncomingMessage, socket: Duplex, head: Buffer): void {
  const plan = readPlan(request);
  if (plan.mode === 'throws') throw new PlannedError();
  const own = plan.status === 101 ? ['connection: Upgrade', 'upgrade: words'] : ['connection: close'];
  const lines = [`HTTP/1.1 ${plan.status} ${plan.phrase}`, ...own, ...plan.headers.map((field) => field.join(': '))];
  socket.write(`${lines.join('\r\n')}\r\n\r\n`, 'latin1');
  socket.write(Buffer.concat([Buffer.from(describeRequest(request)), Buffer.alloc(plan.padding, '.')]));
  if (plan.status !== 101) return void socket.resume().end();
  // The caller ends its data with a zero byte, because a Node.js TLS server cannot send after the caller has closed its
  // side.
  const echo = (chunk: Buffer): void => void (chunk.at(-1) === 0 ? socket.end(chunk) : socket.write(chunk));
  echo(head);
  socket.on('data', echo).on('end', () => socket.end());
}
