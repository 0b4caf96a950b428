/** Fuzzes the management port through raw HTTP/2, which allows metadata that gRPC libraries refuse to send. */
import assert from 'node:assert/strict';
import type { ClientHttp2Session, IncomingHttpHeaders } from 'node:http2';
import { E2E_TIMEOUT_MS } from '../../e2e/support/node-process.ts';
import { until } from '../../support/until.ts';
import type { AwkwardValues, Header } from '../awkward-values.ts';
import { generateRequest, PROTO_METHODS, type ProtoMethod } from './proto-requests.ts';
import { PORTS, type Target, type TargetNode } from './target.ts';

/** Streams and drains do not finish on their own, so they are canceled after this time. */
const CANCEL_MS = 150;
const LASTING = /Watch|Query|Exchange$|Drain|ManageKeys|Join/;
const METADATA: readonly string[] = ['funk-hops', 'funk-user', 'token', 'grpc-timeout', 'grpc-encoding', 'x-bin'];
/** Methods whose errors do not depend on which node is called. */
const FORWARDED =
  /^funk\.v1\.(?:Kv\/(?:Range|Put|Delete|Txn)|Node\/(?:\w+Shards|AddNode|RemoveNode)|Operations\/(?:Pause|Resume)|Security\/(?:Change\w+|CreateToken|RevokeTokens))$/;
/** Headers that the Node.js HTTP/2 client refuses to send or to repeat. */
const FORBIDDEN = /^(?:connection|upgrade|te|host|transfer-encoding|keep-alive)$/;
const SINGLE = /^(?:authorization|content-type|content-encoding|range)$/;

export interface GrpcResult {
  /** The gRPC status, or undefined if the call was canceled or reset. */
  readonly status: string | undefined;
  readonly details: string;
}

export function grpcMessage(bytes: Uint8Array): Buffer {
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(bytes.length, 1);
  return Buffer.concat([prefix, bytes]);
}

export function callGrpc(
  session: ClientHttp2Session,
  { name, body, headers = [] }: { readonly name: string; readonly body: Buffer; readonly headers?: readonly Header[] },
  cancelMs: number,
): Promise<GrpcResult> {
  const fields: Record<string, string[]> = Object.create(null);
  for (const [field, value] of [['content-type', 'application/grpc'] as const, ...headers]) {
    const key = field.toLowerCase();
    if (!FORBIDDEN.test(key)) fields[key] = SINGLE.test(key) ? [value] : [...(fields[key] ?? []), value];
  }
  return new Promise((resolve) => {
    const stream = session.request({ ':method': 'POST', ':path': `/${name}`, te: 'trailers', ...fields });
    const timer = setTimeout(() => stream.destroy(), cancelMs);
    let result: GrpcResult = { status: undefined, details: '' };
    const read = ({ 'grpc-status': status, 'grpc-message': message, 'funk-code': code }: IncomingHttpHeaders): void => {
      if (status !== undefined) result = { status: String(status), details: `${code} ${message}` };
    };
    stream
      .on('response', read)
      .on('trailers', read)
      .on('error', () => undefined)
      .resume()
      .end(body);
    stream.on('close', () => {
      clearTimeout(timer);
      resolve(result);
    });
  });
}

/** Returns whether a request would legitimately break up the cluster or lock the fuzzer out. */
export function isDestructive(name: string, request: Readonly<Record<string, unknown>>): boolean {
  if (/RemoveNode$/.test(name)) return request['nodeId'] === 'n1' || request['nodeId'] === 'n2';
  if (/AddNode$/.test(name)) return request['nodeId'] === 'n2';
  return /ExchangeAuthority$/.test(name) && !request['exchange'];
}

/** Calls every method once per round. Resolves with the number of calls, grouped by gRPC status. */
export async function fuzzManagement(
  target: Target,
  values: AwkwardValues,
  rounds: number,
): Promise<Map<string, number>> {
  using sessions = new Sessions(target);
  const tally = new Map<string, number>();
  await storeLargeValues(sessions.to(target.leader, 'root'));
  for (let round = 0; round < rounds; round++) {
    const unanswered: Promise<unknown>[] = [];
    for (const method of PROTO_METHODS) {
      const request = generateRequest(values, method.request);
      if (isDestructive(method.name, request)) continue;
      const call = { name: method.name, body: encode(method, request) };
      const headers = values.chance(0.2) ? values.headers(METADATA) : [];
      const session = sessions.to(values.pick(target.nodes), values.chance(0.1) ? 'anonymous' : 'root');
      const isCompared = FORWARDED.test(call.name) && headers.length === 0 && request['stale'] !== true;
      const result = isCompared
        ? compareNodes(target, sessions, call)
        : callGrpc(session, { ...call, headers }, LASTING.test(call.name) ? CANCEL_MS : E2E_TIMEOUT_MS);
      const counted = result.then(({ status = 'none', details }) => {
        // grpc-js also returns INTERNAL for metadata that it cannot parse.
        if (status === '13' && headers.length === 0) assert.fail(`${call.name} failed with INTERNAL: ${details}`);
        tally.set(status, (tally.get(status) ?? 0) + 1);
      });
      if (isCompared) await counted;
      else unanswered.push(counted);
    }
    const reflection = {
      name: 'grpc.reflection.v1.ServerReflection/ServerReflectionInfo',
      body: reflectionRequest(values),
    };
    await Promise.all([...unanswered, callGrpc(sessions.to(target.follower, 'root'), reflection, CANCEL_MS)]);
  }
  assert.ok((tally.get('0') ?? 0) > rounds, 'many calls succeed');
  return tally;
}

/**
 * Checks that the follower rejects a call with the same message as the leader. The comparison is retried, because other
 * calls change the state in the meantime.
 */
async function compareNodes(
  target: Target,
  sessions: Sessions,
  call: { name: string; body: Buffer },
): Promise<GrpcResult> {
  let direct: GrpcResult = { status: undefined, details: '' };
  const agree = async (): Promise<string | true> => {
    direct = await callGrpc(sessions.to(target.leader, 'root'), call, E2E_TIMEOUT_MS);
    const changesState = direct.status === '0' && !/Range$|PlanShards$/.test(call.name);
    if (changesState) return true;
    const forwarded = await callGrpc(sessions.to(target.follower, 'root'), call, E2E_TIMEOUT_MS);
    const first = JSON.stringify(direct);
    const second = JSON.stringify(forwarded);
    if (direct.status === undefined) await target.assertHealthy();
    return (direct.status !== undefined && first === second) || `leader ${first}, follower ${second}`;
  };
  await until(`both nodes answer ${call.name} ${call.body.toString('hex', 0, 200)} alike`, agree, E2E_TIMEOUT_MS);
  return direct;
}

/** Stores large values, so that some ranges exceed the usual 4 MiB limit on gRPC messages. */
async function storeLargeValues(session: ClientHttp2Session): Promise<void> {
  const put = PROTO_METHODS.find(({ name }) => name === 'funk.v1.Kv/Put') ?? assert.fail('there is no Put');
  for (let at = 0; at < 6; at++) {
    const body = encode(put, { key: Buffer.from(`big/${at}`), value: Buffer.alloc(1_000_000) });
    await callGrpc(session, { name: put.name, body }, E2E_TIMEOUT_MS);
  }
}

function encode({ request: type }: ProtoMethod, request: Record<string, unknown>): Buffer {
  return grpcMessage(type.encode(type.fromObject(request)).finish());
}

/** Generates a request with one of the string fields of `ServerReflectionRequest`, or with deeply nested groups. */
function reflectionRequest(values: AwkwardValues): Buffer {
  if (values.chance(0.2)) return grpcMessage(Buffer.alloc(values.depth(), (15 << 3) | 3));
  const text = Buffer.from(values.string(30));
  return grpcMessage(Buffer.concat([Buffer.of((values.pick([3, 4, 6, 7]) << 3) | 2, text.length), text]));
}

/** Keeps one connection per node and caller, and replaces it when the node closes it. */
class Sessions implements Disposable {
  readonly #target: Target;
  readonly #open: Map<string, ClientHttp2Session> = new Map();

  constructor(target: Target) {
    this.#target = target;
  }

  to({ host }: TargetNode, as: 'root' | 'anonymous'): ClientHttp2Session {
    const held = this.#open.get(host + as);
    if (held !== undefined && !held.closed && !held.destroyed) return held;
    const session = this.#target.session({ host, port: PORTS.management }, as);
    this.#open.set(host + as, session);
    return session;
  }

  [Symbol.dispose](): void {
    for (const session of this.#open.values()) session.destroy();
  }
}
