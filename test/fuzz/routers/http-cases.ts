/** Generates edge-case HTTP requests, sends each to the owner and to a forwarding node, and compares the responses. */
import assert from 'node:assert/strict';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { headerOf, rawExchange, type RawResponse } from '../../routing/server/raw-http.ts';
import { type AwkwardValues, FRAMING_HEADER_SETS, type Header } from '../awkward-values.ts';
import { digest, endToEndLines, type HttpPlan } from './http-plans.ts';

export interface HttpTargets {
  readonly shard: number;
  readonly owner: () => Socket;
  readonly forwarder: () => Socket;
  /** Connects to the forwarding node's `routing.fetch` server. */
  readonly fetchForwarder: () => Socket;
}

export const ROUTING_HEADERS: readonly string[] = [
  'shard',
  'hops',
  'map',
  'redirect',
  'owner',
  'epoch',
  'endpoint',
  'reason',
].map((name) => `funknode-${name}`);
const METHODS = [
  'GET',
  'GET',
  'POST',
  'POST',
  'PUT',
  'HEAD',
  'DELETE',
  'OPTIONS',
  'PATCH',
  'TRACE',
  'M-SEARCH',
  'PURGE',
];
const TARGETS = [
  '/',
  '*',
  '//a//b',
  '/a/../../b',
  '/%',
  '/?',
  '/#a',
  '/\\a',
  'http://other.invalid/a?b',
  '/a;b=c|{}^',
  '/\xe9',
];
const STATUSES = [200, 200, 200, 201, 204, 205, 206, 299, 301, 304, 400, 421, 426, 500, 502, 503, 599, 600, 999];
const MODES = ['answers', 'answers', 'answers', 'answers', 'answers', 'early', 'throws', 'rejects', 'breaks'] as const;

interface HttpCase {
  readonly head: string;
  readonly body: Buffer;
  readonly plan: HttpPlan;
  readonly headers: readonly Header[];
  readonly isUpgrade: boolean;
  /**
   * Whether the framing is invalid or the headers are near the server's limit, in which case any rejection is
   * acceptable.
   */
  readonly mayBeRefused: boolean;
}

/** Predicts how a router reacts to forged routing headers, which the owner would ignore. */
export function effectOf(headers: readonly Header[]): 'waits' | 'refuses' | 'none' {
  const values = (name: string): string[] =>
    headers.filter(([other]) => other === `funknode-${name}`).map(([, value]) => value);
  if (values('map').some((value) => Number(value) > 2)) return 'waits';
  return values('hops').length > 0 || values('redirect').includes('1') ? 'refuses' : 'none';
}

function generatePlan(values: AwkwardValues, isUpgrade: boolean): HttpPlan {
  const isAllowed = ([name, value]: Header): boolean =>
    !/^(?:trailer|connection|upgrade|expect|funknode-reason)$/.test(name) && value.length < 2_000;
  const fields = (): Header[] =>
    values
      .headers(['set-cookie', 'content-disposition', 'location', ...ROUTING_HEADERS])
      .filter(isAllowed)
      .slice(0, 20);
  return {
    status: isUpgrade && values.chance(0.7) ? 101 : values.pick(STATUSES),
    phrase: values.chance(0.7) ? 'Fine' : values.headerValue().slice(0, 50).trim(),
    headers: fields(),
    trailers: values.chance(0.2) ? fields().filter(([name]) => /^(?:x-|\w+$)/.test(name)) : [],
    hasHints: values.chance(0.15),
    padding: values.chance(0.1) ? values.length(4_194_305) : values.below(10),
    hasLength: values.chance(0.5),
    mode: values.pick(MODES),
  };
}

function chunked(values: AwkwardValues, bytes: Buffer): Buffer {
  const parts: Buffer[] = [];
  for (let at = 0; at < bytes.length;) {
    const part = bytes.subarray(at, at + 1 + values.below(bytes.length));
    parts.push(Buffer.from(`${part.length.toString(16)}${values.pick(['', ';a=b'])}\r\n`), part, Buffer.from('\r\n'));
    at += part.length;
  }
  const trailers = values.chance(0.4)
    ? `${values.pick(['x-sum', '__proto__', 'Constructor'])}: ${values.headerValue()}\r\n`
    : '';
  return Buffer.concat([...parts, Buffer.from(`0\r\n${trailers}\r\n`, 'latin1')]);
}

function generate(values: AwkwardValues, shard: number): HttpCase {
  const isUpgrade = values.chance(0.15);
  const isOld = !isUpgrade && values.chance(0.15);
  const plan = generatePlan(values, isUpgrade);
  const method = isUpgrade ? 'GET' : values.pick(METHODS);
  const target = values.chance(0.5)
    ? values.pick(TARGETS)
    : `/${encodeURIComponent(Buffer.from(values.string(500)).toString())}`;
  const headers = values.headers(
    values.chance(0.3) ? ROUTING_HEADERS : ['cookie', 'content-disposition', 'expect', 'te'],
  );
  if (headers.some(([name, value]) => name === 'connection' && value.includes('host')))
    headers.push(['x-hides-host', '1']);
  if (isUpgrade) headers.push(['connection', 'Upgrade'], ['upgrade', 'words']);
  let body = values.chance(isUpgrade ? 0 : 0.6) ? values.bytes(4_194_305) : Buffer.alloc(0);
  if (values.chance(0.03) && !isUpgrade) body = Buffer.alloc(4_194_305, 'b');
  const isMalformed = !isUpgrade && values.chance(0.04);
  if (isMalformed) headers.push(...values.pick(FRAMING_HEADER_SETS));
  else if (!isOld && !isUpgrade && values.chance(0.4)) {
    headers.push(['transfer-encoding', values.pick(['chunked', 'chunked', 'Chunked', 'gzip, chunked'])]);
    body = chunked(values, body);
  } else if (body.length > 0) headers.push(['content-length', String(body.length)]);
  const lines = [
    `${method} ${target} HTTP/1.${isOld ? 0 : 1}`,
    ...(isOld && values.chance(0.5) ? [] : ['Host: shop']),
    `X-Shard: ${values.chance(0.03) ? values.pick(['throws', '-1', '2', 'NaN']) : shard}`,
    `X-Plan: ${Buffer.from(JSON.stringify(plan)).toString('base64')}`,
    ...headers.map(([name, value]) => `${values.chance(0.5) ? name : name.toUpperCase()}: ${value}`),
  ];
  const head = `${lines.join('\r\n')}\r\n\r\n`;
  return { head, body, plan, headers, isUpgrade, mayBeRefused: isMalformed || head.length > 15_500 };
}

function send(socket: Socket, { head, body, plan }: HttpCase): Promise<RawResponse> {
  const tunnelled = Buffer.concat([Buffer.alloc(plan.padding, 't'), Buffer.alloc(1)]);
  return rawExchange(socket, Buffer.concat([Buffer.from(head, 'latin1'), body]), () => socket.write(tunnelled));
}

/** Sends some or all of the request, and closes the connection without waiting for the response to finish. */
async function abort(values: AwkwardValues, socket: Socket, { head, body }: HttpCase): Promise<void> {
  const bytes = Buffer.concat([Buffer.from(head, 'latin1'), body]);
  const sent = values.chance(0.5) ? bytes : bytes.subarray(0, head.length + values.below(body.length + 1));
  const lingerMs = values.pick([0, 1, 5, 20]);
  const closed = new Promise((resolve) => socket.once('close', resolve));
  const close = (): void => void setTimeout(() => socket.destroy(), lingerMs);
  socket.on('error', () => undefined).once(socket instanceof TLSSocket ? 'secureConnect' : 'connect', close);
  socket.write(values.chance(0.2) ? Buffer.concat([bytes, bytes, sent]) : sent);
  await closed;
}

function comparable(response: RawResponse, isOld: boolean): object {
  const { status, phrase, trailers, interim, body, isComplete } = response;
  return {
    status,
    phrase,
    trailers,
    isComplete,
    headers: endToEndLines(response.headers).filter((line) => !/^funknode-(?:owner|epoch):/.test(line)),
    // Node.js sends interim responses even to HTTP/1.0 clients, which a proxy must not do.
    interim: isOld ? [] : interim,
    body: [body.subarray(0, 3_000).toString('latin1'), body.length, digest(body)],
  };
}

/** Runs one case, and returns its kind. */
export async function compareHttp(values: AwkwardValues, targets: HttpTargets): Promise<string> {
  const test = generate(values, targets.shard);
  const { head, plan } = test;
  const effect = effectOf(test.headers);
  const isOld = /^[^\r]* HTTP\/1\.0/.test(head);
  const fitsFetch = !test.isUpgrade && !test.mayBeRefused && /^(?:GET|POST|PUT) \//.test(head) && plan.status < 600;
  if (effect === 'waits' || test.mayBeRefused || values.chance(0.1)) {
    for (const target of [targets.owner, targets.forwarder, ...(fitsFetch ? [targets.fetchForwarder] : [])])
      await abort(values, target(), test);
    return 'aborted';
  }
  const [direct, forwarded] = await Promise.all([send(targets.owner(), test), send(targets.forwarder(), test)]);
  const reason = headerOf(forwarded, 'funknode-reason');
  const story = `${JSON.stringify(head.replace(/X-Plan: .*/, '').slice(0, 1_500))} + ${test.body.length} bytes\n${JSON.stringify(plan)}`;
  if (effect === 'refuses' && (reason === 'moved' || reason === 'too-many-hops')) return 'refused';
  // A server that closes with unread input resets the connection, and its response may or may not arrive first.
  const isUnread =
    test.body.length > 0 &&
    (plan.mode === 'early' ||
      plan.mode === 'throws' ||
      headerOf(direct, 'x-seen') === undefined ||
      effect === 'refuses');
  const isLost = ({ isComplete }: RawResponse): boolean => !isComplete || reason === 'broken';
  if (isUnread && (isLost(direct) || isLost(forwarded))) return 'reset';
  if (plan.mode === 'breaks' && !test.isUpgrade) {
    if (!direct.isComplete && !isOld) assert.ok(isLost(forwarded), `a broken response looks complete: ${story}`);
    return 'broken';
  }
  try {
    assert.deepEqual(comparable(forwarded, isOld), comparable(direct, isOld));
    const seen = headerOf(direct, 'x-seen');
    const isBodyDropped = head.startsWith('GET') && test.body.length > 0;
    if (fitsFetch && plan.mode === 'answers' && effect === 'none' && seen !== undefined && !isBodyDropped) {
      const fetched = await send(targets.fetchForwarder(), test);
      assert.deepEqual(
        [fetched.status, headerOf(fetched, 'x-seen'), fetched.isComplete],
        [direct.status, seen, true],
        'routing.fetch',
      );
    }
  } catch (cause) {
    throw new Error(`the responses differ: ${story}\n${(cause as Error).message}`);
  }
  return test.isUpgrade ? 'upgrade' : 'compared';
}
