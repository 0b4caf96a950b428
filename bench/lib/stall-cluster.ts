/** A three-node cluster whose nodes report their stalls, and a client that discards large responses. */
import { type ClientHttp2Session, connect } from 'node:http2';
import { setTimeout as sleep } from 'node:timers/promises';
import { formatLastStates, whenSettled } from './cluster.ts';
import { Funknode } from './funknode.ts';

export const PROBE: string = new URL('./stall-probe.js', import.meta.url).href;
const SETTLE_MS = 60_000;
const PREFIX_BYTES = 5;
/** The number of bytes kept from the start of each response, which is enough for its header. */
const HEAD_BYTES = 256;
/** A node is quiet if it uses less CPU time than this between two reports of the probe. */
const QUIET_CPU_MS = 50;
const QUIET_MS = 700;

export interface Received {
  /** The start of the last message. */
  readonly head: Buffer;
  readonly messages: number;
  readonly bytes: number;
}

export interface Disruption {
  readonly longestMs: number;
  /** The longest stall in elapsed time, which includes waiting for a core. */
  readonly longestGapMs: number;
  readonly elections: number;
  readonly lostLeases: number;
}

export class StallCluster {
  readonly nodes: readonly Funknode[];
  #sessions: ClientHttp2Session[] = [];
  #leader = 0;

  /** `main` is the program of another build. */
  constructor(cluster: string, main: string | undefined) {
    const join = [1, 2, 3].map((at) => `127.0.0.${at}:7946`).join();
    this.nodes = [1, 2, 3].map((at) => {
      const addresses = ['--interface', `127.0.0.${at}`, '--client-endpoint', `127.0.0.${at}:2479`];
      // The timing is fixed, because a cluster that slowed itself down would hide the effects of a stall.
      const args = [...addresses, '--raft-profile', 'fast', '--bootstrap-expect', '3', '--join', join];
      return new Funknode({ id: `n${at}`, cluster, args, main, nodeArgs: ['--import', PROBE] });
    });
  }

  /** Waits until the nodes agree on a leader and have finished their background work. */
  async settle(): Promise<void> {
    const { nodes } = this;
    const deadline = performance.now() + SETTLE_MS;
    do await sleep(QUIET_MS);
    while (!nodes.every(isQuiet) && performance.now() < deadline);
    const leader = await whenSettled(nodes, { owners: nodes, voters: 3, ms: SETTLE_MS });
    if (leader === undefined) throw new Error(`the cluster has not settled\n${formatLastStates(nodes)}`);
    this.#leader = nodes.findIndex(({ id }) => id === leader);
  }

  /** Runs `act`, and returns what happened on any node until the cluster has settled again. */
  async observe(act: () => Promise<void>): Promise<Disruption> {
    const before = await this.#counters();
    const from = performance.now();
    await act();
    await this.settle();
    const stalls = this.nodes.flatMap((node) => reportsOf(node, from, 'longestMs'));
    const after = await this.#counters();
    return {
      longestMs: Math.max(...stalls),
      longestGapMs: Math.max(...this.nodes.flatMap((node) => reportsOf(node, from, 'longestGapMs'))),
      elections: after.term - before.term,
      lostLeases: after.lost - before.lost,
    };
  }

  /**
   * Calls a method of the etcd API on the leader, or on a follower. A stream is closed as soon as `isDone` returns true
   * after a message.
   */
  call(
    method: string,
    message: Uint8Array,
    { atFollower = false, isDone }: { readonly atFollower?: boolean; readonly isDone?: (so: Received) => boolean } = {},
  ): Promise<Received> {
    return callEtcd(this.#session((this.#leader + Number(atFollower)) % 3), method, message, isDone);
  }

  async stop(): Promise<void> {
    for (const session of this.#sessions.splice(0)) session?.destroy();
    await Promise.all(this.nodes.map((node) => node.kill()));
  }

  #session(at: number): ClientHttp2Session {
    const open = this.#sessions[at];
    if (open !== undefined && !open.destroyed && !open.closed) return open;
    const session = connectEtcd(this.nodes[at]?.endpoint('ep.client') ?? '');
    this.#sessions[at] = session;
    return session;
  }

  async #counters(): Promise<{ readonly term: number; readonly lost: number }> {
    const all = await Promise.all(this.nodes.map((node) => node.metrics()));
    const term = Math.max(...all.map((metrics) => metrics.get('funknode_raft_term') ?? Number.NaN));
    const losses = all.map((metrics) => metrics.get('funknode_sharding_lease_losses_total') ?? Number.NaN);
    return { term, lost: losses.reduce((sum, count) => sum + count, 0) };
  }
}

export function connectEtcd(endpoint: string): ClientHttp2Session {
  const settings = { initialWindowSize: 16 * 1024 * 1024 };
  const session = connect(`http://${endpoint}`, { settings, maxSessionMemory: 1_000 });
  session.on('error', () => undefined).on('connect', () => session.setLocalWindowSize(settings.initialWindowSize));
  return session;
}

/** Calls a method of the etcd API, and keeps only the start of each response. */
export function callEtcd(
  session: ClientHttp2Session,
  method: string,
  message: Uint8Array,
  isDone?: (so: Received) => boolean,
): Promise<Received> {
  return callGrpc(session, `/etcdserverpb.${method}`, message, isDone);
}

export function callGrpc(
  session: ClientHttp2Session,
  path: string,
  message: Uint8Array,
  isDone?: (so: Received) => boolean,
): Promise<Received> {
  const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc' };
  const stream = session.request({ ...headers, te: 'trailers' });
  const prefix = Buffer.alloc(PREFIX_BYTES);
  prefix.writeUInt32BE(message.length, 1);
  stream.write(Buffer.concat([prefix, message]));
  if (isDone === undefined) stream.end();
  return new Promise((resolve, reject) => {
    const counter = new MessageCounter(() => {
      if (isDone?.(counter) !== true) return;
      resolve(counter);
      stream.close();
    });
    const onStatus = ({ 'grpc-status': status, 'grpc-message': text }: Record<string, unknown>): void => {
      if (status === '0') resolve(counter);
      else if (status !== undefined) reject(new Error(decodeURIComponent(String(text))));
    };
    stream.on('response', onStatus).on('trailers', onStatus).on('error', reject);
    stream.on('data', (piece: Buffer) => counter.add(piece));
    stream.on('close', () => reject(new Error('the stream was closed')));
  });
}

export function reportsOf(node: Funknode, from: number, field: 'longestMs' | 'longestGapMs' | 'cpuMs'): number[] {
  return node.lines
    .filter(({ event, at }) => event === 'stallProbe' && at >= from)
    .map((line) => Number(line.fields[field]));
}

function isQuiet(node: Funknode): boolean {
  const reports = reportsOf(node, performance.now() - QUIET_MS, 'cpuMs');
  return node.hasEnded || (reports.length > 1 && reports.every((cpuMs) => cpuMs < QUIET_CPU_MS));
}

/** Splits a stream into gRPC messages, and keeps only the start of each. */
export class MessageCounter implements Received {
  head: Buffer = Buffer.alloc(0);
  messages = 0;
  bytes = 0;
  #start: Buffer = Buffer.alloc(0);
  #read = 0;
  readonly #onMessage: () => void;

  constructor(onMessage: () => void) {
    this.#onMessage = onMessage;
  }

  add(piece: Buffer): void {
    for (let at = 0; at < piece.length; ) {
      const part = piece.subarray(at, at + this.#size - this.#read);
      if (this.#read < HEAD_BYTES) this.#start = Buffer.concat([this.#start, part.subarray(0, HEAD_BYTES)]);
      this.#read += part.length;
      at += part.length;
      if (this.#read < this.#size) continue;
      this.head = this.#start.subarray(PREFIX_BYTES);
      this.messages += 1;
      this.bytes += this.#read;
      [this.#start, this.#read] = [Buffer.alloc(0), 0];
      this.#onMessage();
    }
  }

  /** The size of the current message with its prefix, as far as it is known. */
  get #size(): number {
    return PREFIX_BYTES + (this.#read < PREFIX_BYTES ? 0 : this.#start.readUInt32BE(1));
  }
}
