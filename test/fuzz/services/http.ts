/** Fuzzes the HTTP port, which serves metrics, health checks and the console. */
import assert from 'node:assert/strict';
import { type AwkwardValues, FRAMING_HEADER_SETS, type Header } from '../awkward-values.ts';
import { isDestructive } from './management.ts';
import { generateRequest, PROTO_METHODS } from './proto-requests.ts';
import { exchange, PORTS, type Target } from './target.ts';

const PAGES: readonly string[] = [
  '/',
  '/metrics',
  '/metrics/clusterfunk',
  '/healthz',
  '/readyz',
  '/sd',
  '/status.json',
];
const CONSOLE: readonly string[] = 'stream caller routing vitals own rooms keys changed events page.js'.split(' ');
const PARAMETERS: readonly string[] = ['name', 'part', 'under', 'limit', 'since', 'after', 'plain'];
const HEADERS: readonly string[] = ['host', 'accept', 'authorization', 'token', 'funk-user', 'origin', 'if-none-match'];
const METHODS: readonly string[] = ['HEAD', 'POST', 'PUT', 'OPTIONS', 'CONNECT', 'TRACE', 'PRI'];
/** Streams and long polls stay open, so they are closed after being idle for this long. */
const IDLE_MS = 600;
const CONCURRENCY = 20;

/**
 * Opens several concurrent connections per round. Resolves with the number of connections, grouped by the status of
 * their first response.
 */
export async function fuzzHttp(target: Target, values: AwkwardValues, rounds: number): Promise<Map<string, number>> {
  const tally = new Map<string, number>();
  const send = async (): Promise<void> => {
    const at = { host: values.pick(target.nodes).host, port: PORTS.http };
    const count = values.chance(0.85) ? 1 : values.pick([2, 5, 40]);
    const requests = Array.from({ length: count }, (_, index) =>
      generateHttp(values, index === count - 1 ? 'close' : 'keep-alive'),
    );
    const bytes = Buffer.concat(requests);
    const sent = values.chance(0.05) ? bytes.subarray(0, -1 - values.below(20)) : bytes;
    const answer = await exchange(
      target.open(at, 'http/1.1', values.chance(0.15) ? 'anonymous' : 'root'),
      sent,
      IDLE_MS,
    );
    const status = answer.toString('latin1', 9, 12) || 'none';
    tally.set(status, (tally.get(status) ?? 0) + 1);
  };
  for (let round = 0; round < rounds; round++) await Promise.all(Array.from({ length: CONCURRENCY }, send));
  await target.assertHealthy();
  assert.ok(!tally.has('500'), 'no request fails with 500');
  return tally;
}

function generateHttp(values: AwkwardValues, connection: string): Buffer {
  const body = values.chance(0.4) ? Buffer.from(generateConsoleCall(values)) : undefined;
  const usual = body === undefined ? 'GET' : 'POST';
  const method = values.chance(0.1) ? values.pick(METHODS) : usual;
  const version = values.chance(0.8) ? '1.1' : values.pick(['1.0', '1.0', '0.9', '2.0']);
  const headers: Header[] = [
    ...(values.chance(0.4) ? values.headers(HEADERS) : []),
    ...(values.chance(0.05) ? values.pick(FRAMING_HEADER_SETS) : []),
    ...(values.chance(0.95) ? [['host', 'localhost'] as const] : []),
    ['accept', values.pick(['text/html', '*/*', 'application/openmetrics-text'])],
    ['connection', connection],
  ];
  if (body !== undefined) headers.push(['content-type', 'application/json'], ['content-length', String(body.length)]);
  const path = body === undefined ? generatePath(values) : '/console/ask';
  const head = [`${method} ${path} HTTP/${version}`, ...headers.map(([name, value]) => `${name}: ${value}`), '', ''];
  return Buffer.concat([Buffer.from(head.join('\r\n'), 'latin1'), body ?? Buffer.alloc(0)]);
}

function generatePath(values: AwkwardValues): string {
  const escaped = (): string => values.bytes(1_025).toString('hex').replace(/../g, '%$&');
  const raw = (): string => values.headerValue().replaceAll(' ', '+');
  const value = (): string =>
    values.pick([
      escaped,
      raw,
      () => String(values.integer()),
      () => values.pick(['n1', 'n2', '1', String(Number.MAX_SAFE_INTEGER)]),
    ])();
  const query = PARAMETERS.filter(() => values.chance(0.3)).map((name) => `${name}=${value()}`);
  const known = values.chance(0.3) ? values.pick(PAGES) : `/console/${values.pick(CONSOLE)}`;
  const path = values.chance(0.1) ? values.pick(['/', '/console/', 'http://localhost/', '']) + raw() : known;
  return query.length === 0 ? path : `${path}?${query.join('&')}`;
}

/** Generates a body for `/console/ask`. It is a valid call in which some parts have the wrong JSON type. */
function generateConsoleCall(values: AwkwardValues): string {
  const { name, request: type } = values.pick(PROTO_METHODS);
  const request = generateRequest(values, type);
  const json = (value: unknown): string => (values.chance(0.15) ? values.json() : JSON.stringify(value));
  const fields = Object.entries(isDestructive(name, request) ? {} : request).map(
    ([field, value]) => `"${field}":${json(value)}`,
  );
  const node = values.chance(0.2) ? `,"node":${json(values.pick(['n1', 'n2', values.string()]))}` : '';
  return `{"method":${json(name)},"request":${values.chance(0.1) ? values.json() : `{${fields.join(',')}}`}${node}}`;
}
