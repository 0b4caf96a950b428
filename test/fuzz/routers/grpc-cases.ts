/** Generates edge-case gRPC calls, sends each to the owner and to a forwarding node, and compares the responses. */
import assert from 'node:assert/strict';
import { type ClientHttp2Session, constants, type OutgoingHttpHeaders } from 'node:http2';
import { gzipSync } from 'node:zlib';
import { WORDS } from '../../routing/server/grpc-rig.ts';
import { type AwkwardValues, type Header, PROPERTY_NAMES } from '../awkward-values.ts';
import type { GrpcPlan } from './grpc-plans.ts';
import { effectOf, ROUTING_HEADERS } from './http-cases.ts';
import { digest } from './http-plans.ts';

export interface GrpcTargets {
  readonly shard: number;
  readonly owner: ClientHttp2Session;
  readonly forwarder: ClientHttp2Session;
}

interface GrpcCase {
  readonly headers: OutgoingHttpHeaders;
  readonly body: Buffer;
  /** The delay after which the call is canceled. If it is undefined, the caller waits for the status. */
  readonly cancelAfterMs: number | undefined;
}

interface GrpcOutcome {
  /** The metadata and the trailers. `grpc-status` is in the trailers even if both arrived in one frame. */
  readonly fields: Record<string, unknown>[];
  readonly body: readonly unknown[];
  readonly status: string;
  readonly reason: unknown;
}

const NAMES = [
  ...PROPERTY_NAMES.map((name) => name.toLowerCase()),
  'x-a',
  'x-a-bin',
  'x-b-bin',
  'set-cookie',
  'cookie',
  '0',
  'a.b_c',
];
const SINGLE_NAMES = [
  'date',
  'authorization',
  'user-agent',
  'etag',
  'traceparent',
  'grpc-status-details-bin',
  'grpc-foo',
];
const LONG_TIMEOUTS = ['1H', '100000m', '99999999u', '2000000S', '500H'];
const SHORT_TIMEOUTS = ['0m', '1n', '1m', '20m', '99999999H', 'soon'];

function generateFields(values: AwkwardValues): Header[] {
  const value = (): string => values.headerValue().replaceAll(/[^ -~]/g, '?');
  const fields = Array.from({ length: values.below(4) }, (): Header => [values.pick(NAMES), value()]);
  return values.chance(0.3) ? [...fields, [values.pick(SINGLE_NAMES), value()]] : fields;
}

function frame(message: Buffer, isCompressed: boolean): Buffer {
  const bytes = isCompressed ? gzipSync(message) : message;
  const head = Buffer.from([Number(isCompressed), 0, 0, 0, 0]);
  head.writeUInt32BE(bytes.length, 1);
  return Buffer.concat([head, bytes]);
}

function exchange(session: ClientHttp2Session, { headers, body, cancelAfterMs }: GrpcCase): Promise<GrpcOutcome> {
  const stream = session.request(headers);
  const fields: Record<string, unknown>[] = [];
  const chunks: Buffer[] = [];
  const onFields = (received: object): void => {
    const kept = Object.entries(received).filter(([name, value]) => name !== 'date' || !/GMT$/.test(value));
    fields.push(Object.fromEntries(kept.map(([name, value]) => [name, String(value).trim()])));
  };
  stream
    .on('response', onFields)
    .on('trailers', onFields)
    .on('data', (chunk: Buffer) => chunks.push(chunk));
  // A reset shows up as a missing status.
  stream.on('error', () => undefined);
  if (cancelAfterMs === undefined) stream.end(body);
  else {
    stream.write(body);
    setTimeout(() => stream.close(constants.NGHTTP2_CANCEL), cancelAfterMs);
  }
  return new Promise((resolve) => {
    const end = (): void => {
      const bytes = Buffer.concat(chunks);
      const last = fields.at(-1) ?? {};
      const shown = [bytes.subarray(0, 2_000).toString('latin1'), bytes.length, digest(bytes)];
      resolve({ fields, body: shown, status: String(last['grpc-status']), reason: last['funknode-reason'] });
      stream.close(constants.NGHTTP2_CANCEL);
    };
    stream.once('close', end).once('end', () => setImmediate(end));
  });
}

/** Runs one case, and returns its kind. */
export async function compareGrpc(values: AwkwardValues, targets: GrpcTargets): Promise<string> {
  const hasShortTimeout = values.chance(0.1);
  const plan: GrpcPlan = {
    code: values.chance(0.6) ? 0 : values.pick([1, 2, 4, 8, 9, 13, 14, 16, 17, 99]),
    details: values.string(1_025),
    metadata: generateFields(values),
    trailers: generateFields(values),
    padding: values.chance(0.1) ? values.length(1_048_577) : 0,
    responses: values.pick([0, 1, 2, 5]),
    mode: hasShortTimeout ? 'silent' : values.chance(0.1) ? 'throws' : 'answers',
  };
  const { path, requestStream } = values.pick([WORDS.Say, WORDS.Say, WORDS.Recite, WORDS.Talk, WORDS.Tell]);
  const fields = generateFields(values);
  if (values.chance(0.2)) fields.push([values.pick(ROUTING_HEADERS), values.headerValue().replaceAll(/[^ -~]/g, '?')]);
  if (hasShortTimeout || values.chance(0.3))
    fields.push(['grpc-timeout', values.pick(hasShortTimeout ? SHORT_TIMEOUTS : LONG_TIMEOUTS)]);
  const isCompressed = values.chance(0.2);
  if (isCompressed) fields.push(['grpc-encoding', 'gzip']);
  const shard = values.chance(0.05) ? values.string(1_025) : targets.shard;
  const filler = 'f'.repeat(values.chance(0.08) ? values.length(4_194_305) : 0);
  const word = Buffer.from(JSON.stringify({ shard, text: JSON.stringify(plan), filler }));
  const count = values.chance(requestStream ? 0.7 : 0.05) ? values.pick([0, 2, 3]) : 1;
  const messages = Array.from({ length: count }, () => (values.chance(0.03) ? Buffer.from('{') : word));
  const body = Buffer.concat(messages.map((message) => frame(message, isCompressed)));
  if (values.chance(0.1)) fields.push(['content-length', String(body.length)]);
  const headers = Object.assign(Object.create(null) as Record<string, string[] | string>, {
    ':method': 'POST',
    ':path': path,
    ':authority': values.pick(['shop', 'shop:1', '[::1]:80']),
    'content-type': values.pick(['application/grpc', 'application/grpc+proto']),
    te: 'trailers',
    shard: String(targets.shard),
  });
  for (const [name, value] of fields) headers[name] = [headers[name] ?? [], value].flat();
  const effect = effectOf(fields);
  // In grpc-js, a timeout of more than 24 days overflows to an arbitrary value.
  const isCancelled = effect === 'waits' || String(headers['grpc-timeout']) === '99999999H' || values.chance(0.1);
  const test = { headers, body, cancelAfterMs: isCancelled ? values.pick([0, 1, 10]) : undefined };
  const [direct, forwarded] = await Promise.all([exchange(targets.owner, test), exchange(targets.forwarder, test)]);
  if (isCancelled) return 'cancelled';
  if (effect === 'refuses' && (forwarded.reason === 'moved' || forwarded.reason === 'too-many-hops')) return 'refused';
  const story =
    `${JSON.stringify({ headers, plan, count, shard, filler: filler.length })}\n${JSON.stringify({ direct, forwarded })}`.slice(
      0,
      6_000,
    );
  // Timing determines which of several faults ends a call, and what was sent before it.
  const hasFault = messages.some((message) => message !== word) || word.length > 4 * 1024 * 1024;
  if (hasShortTimeout || hasFault) {
    assert.notEqual(forwarded.status, 'undefined', story);
    assert.notEqual(forwarded.reason, 'broken', story);
    return 'failed';
  }
  assert.deepEqual(forwarded, direct, story);
  return 'compared';
}
