/**
 * Sends requests to the endpoints of an etcd-compatible store. It fails over when an endpoint does not respond, retries
 * when all of them fail, and authenticates with a user name and password if necessary.
 */
import type * as grpc from '@grpc/grpc-js';
import { backoffMs } from '../base/backoff.ts';
import { UnreachableError } from '../client/client-errors.ts';
import { OutcomeUnknownError } from '../api/handle-errors.ts';
import { fetchPresentedNode } from '../io/tls/presented-authority.ts';
import { type EtcdMember, EtcdMembers, type HedgeTimeouts } from '../io/etcd-client/etcd-members.ts';
import { type EtcdFailure, OLD_TOKEN } from '../io/etcd-client/etcd-failures.ts';
import {
  type CallResult,
  callEtcd,
  type EtcdPath,
  type RequestFor,
  type ResponseFor,
  RPC,
} from '../io/etcd-client/etcd-rpc.ts';
import { formatEndpoint, parseEndpoint } from '../model/endpoint.ts';
import { StoreRefusedError } from './errors.ts';
import type { ResolvedSource } from './source.ts';
import { NO_LOG, openStoreTls, type StoreTls } from './store-tls.ts';

/** The timeouts for one attempt. Another endpoint is tried after `hedgeMs`. */
const ATTEMPT_TIMEOUTS: HedgeTimeouts = { hedgeMs: 500, limitMs: 3_000 };
const BACKOFF_MS = 50;
const BACKOFF_MS_MAX = 1_000;
const TLS_PROBE_MS = 2_000;
/**
 * A response from a different cluster is accepted if all endpoints agree on that cluster, as they do after a restore,
 * or if the known cluster has not responded for this long.
 */
const CLUSTER_SWITCH_AFTER_MS = 30_000;

export interface EtcdCallOptions {
  /** How long the request is retried while no endpoint responds. */
  readonly limitMs: number;
  /**
   * Whether the request is a write. If an attempt goes unanswered, a later rejection does not prove that the write had
   * no effect.
   */
  readonly isWrite?: boolean;
}

export interface Answered<Response> {
  readonly response: Response;
  /** Whether an earlier attempt went unanswered. */
  readonly isRepeated: boolean;
  /** Whether the request was delayed because all endpoints were temporarily unresponsive. */
  readonly wasDelayed: boolean;
}

interface Tally {
  /** The number of attempts that took effect or may have taken effect. */
  doubtful: number;
}

interface PendingCall<Path extends EtcdPath> {
  readonly path: Path;
  readonly request: RequestFor<Path>;
  readonly until: number;
}

interface OpenConnection {
  members: EtcdMembers;
  readonly tls: StoreTls;
  /** The credentials that `members` use to connect. */
  credentials: grpc.ChannelCredentials;
  address: ResolvedSource;
}

export class EtcdCalls {
  readonly #find: () => ResolvedSource;
  readonly #onMoved: () => void;
  #opening: Promise<OpenConnection> | undefined;
  #token: string | undefined;
  #cluster: string | undefined;
  #lastResponseAt = 0;
  /** The cluster ID in each endpoint's most recent response, keyed by URL. */
  readonly #clusters: Map<string, string> = new Map();
  #isClosed = false;

  /**
   * `find` resolves the store's address. It is called on the first request, and again on the next request if it throws.
   * `onMoved` is called when the client switches to a different endpoint.
   */
  constructor(find: () => ResolvedSource, onMoved: () => void) {
    this.#find = find;
    this.#onMoved = onMoved;
  }

  async ask<Path extends EtcdPath>(
    path: Path,
    request: RequestFor<Path>,
    { limitMs, isWrite = false }: EtcdCallOptions,
  ): Promise<Answered<ResponseFor<Path>>> {
    const until = performance.now() + limitMs;
    const tally: Tally = { doubtful: 0 };
    for (let retries = 0; ; retries++) {
      const pauseMs = backoffMs(retries, BACKOFF_MS, BACKOFF_MS_MAX);
      const { address } = await this.#open();
      const answer = (await this.#logIn(address, until)) ?? (await this.#attemptOnce({ path, request, until }, tally));
      if (answer.kind === 'answer')
        return { response: answer.response, isRepeated: tally.doubtful > 1, wasDelayed: retries > 0 };
      if (answer.isRefused && OLD_TOKEN.test(answer.reason) && address.user !== undefined) this.#token = undefined;
      else if (answer.isRefused && isWrite && tally.doubtful > 0)
        throw new OutcomeUnknownError(`one attempt got no response, and the retry was refused: ${answer.reason}`);
      else if (answer.isRefused) throw new StoreRefusedError(answer.reason);
      await this.#followNode();
      if (this.#isClosed || performance.now() + pauseMs >= until) {
        const advice = this.#cluster === undefined && !this.#isClosed ? await adviseTls(address, answer.reason) : '';
        const why = `no response: ${answer.reason}${advice}`;
        throw isWrite && tally.doubtful > 0 ? new OutcomeUnknownError(why) : new UnreachableError(why);
      }
      await new Promise((resolve) => {
        setTimeout(resolve, pauseMs);
      });
    }
  }

  /** Returns the endpoint that is currently in use. */
  async member(): Promise<EtcdMember> {
    return (await this.#open()).members.current;
  }

  get token(): string | undefined {
    return this.#token;
  }

  close(): void {
    this.#isClosed = true;
    const close = ({ members, tls }: OpenConnection): void => {
      members[Symbol.dispose]();
      tls.close();
    };
    // If opening failed, there is nothing to close.
    this.#opening?.then(close, () => undefined);
  }

  async #open(): Promise<OpenConnection> {
    this.#opening ??= this.#connect().catch((error: unknown) => {
      this.#opening = undefined;
      throw error;
    });
    const opened = await this.#opening;
    const credentials = opened.tls.credentials();
    if (credentials !== opened.credentials) {
      opened.credentials = credentials;
      opened.members.reconnect(credentials);
    }
    return opened;
  }

  /** Connects again if an embedded node has moved to another address. */
  async #followNode(): Promise<void> {
    const opened = await this.#open();
    const address = this.#isClosed ? opened.address : this.#find();
    if (address.endpoints[0] === opened.address.endpoints[0]) return;
    opened.members[Symbol.dispose]();
    opened.members = new EtcdMembers(address.endpoints, opened.credentials, { logger: NO_LOG, onMoved: this.#onMoved });
    opened.address = address;
    this.#onMoved();
  }

  async #connect(): Promise<OpenConnection> {
    if (this.#isClosed) throw new UnreachableError('no response: the client is closed');
    const address = this.#find();
    const tls = await openStoreTls(address);
    const credentials = tls.credentials();
    const members = new EtcdMembers(address.endpoints, credentials, { logger: NO_LOG, onMoved: this.#onMoved });
    this.#token = address.credentials?.token;
    return { members, tls, credentials, address };
  }

  /**
   * Exchanges the user name and password for a token, which the store may later invalidate. Resolves with the failure,
   * if there is one.
   */
  async #logIn({ user, password = '' }: ResolvedSource, until: number): Promise<EtcdFailure | undefined> {
    if (user === undefined || this.#token !== undefined) return undefined;
    const answer = await this.#attemptOnce({ path: RPC.authenticate, request: { name: user, password }, until });
    if (answer.kind === 'failed') return { ...answer, reason: `user ${user}: ${answer.reason}` };
    this.#token = answer.response.token;
    return undefined;
  }

  /** Tries the endpoints in turn until one responds. */
  async #attemptOnce<Path extends EtcdPath>(
    { path, request, until }: PendingCall<Path>,
    tally: Tally = { doubtful: 0 },
  ): Promise<CallResult<Path>> {
    const { members } = await this.#open();
    const unsupported: EtcdFailure[] = [];
    const answer = await new Promise<CallResult<Path>>((resolve) => {
      members.ask<CallResult<Path>>(
        timeoutsUntil(until),
        (member, deadline, onEnd) => {
          callEtcd(member.brief, path, request, { deadline, token: this.#token }, (received) => {
            const result =
              received.kind === 'answer' ? this.#checkClusterId(received.response, member, members) : received;
            if (result.kind === 'failed' && !result.isDoubtful) tally.doubtful -= 1;
            if (result.kind === 'failed' && result.isUnsupported) unsupported.push(result);
            onEnd(result);
          });
          tally.doubtful += 1;
        },
        resolve,
      );
    });
    // If none of the endpoints is an etcd server, retrying cannot help.
    const last = unsupported[members.all.length - 1];
    return last === undefined ? answer : { ...last, isRefused: true };
  }

  /**
   * Rejects a response from a different cluster. An endpoint list that mixes two clusters would let two processes hold
   * the same lock.
   */
  #checkClusterId<Path extends EtcdPath>(
    response: ResponseFor<Path>,
    { url }: EtcdMember,
    { all }: EtcdMembers,
  ): CallResult<Path> {
    const cluster = response.header?.clusterId ?? '';
    const now = performance.now();
    this.#clusters.set(url, cluster);
    const isAgreed = all.every((member) => this.#clusters.get(member.url) === cluster);
    if (
      this.#cluster !== undefined &&
      cluster !== this.#cluster &&
      !isAgreed &&
      now - this.#lastResponseAt < CLUSTER_SWITCH_AFTER_MS
    )
      return {
        kind: 'failed',
        reason: 'the endpoint belongs to a different cluster than the others',
        isRefused: false,
      };
    this.#cluster = cluster;
    this.#lastResponseAt = now;
    return { kind: 'answer', response };
  }
}

/**
 * Returns advice if the endpoint requires TLS. Such a port simply closes a plaintext connection, which gives no hint of
 * the cause.
 */
async function adviseTls({ endpoints }: ResolvedSource, reason: string): Promise<string> {
  const plain = endpoints.find((url) => url.startsWith('http:'));
  const at = plain === undefined ? undefined : parseEndpoint(plain.slice('http://'.length));
  if (at === undefined || /ECONNREFUSED|ENOTFOUND|the attempt timed out/.test(reason)) return '';
  const isSecured = await fetchPresentedNode(at, AbortSignal.timeout(TLS_PROBE_MS)).then(
    () => true,
    () => false,
  );
  return isSecured ? `; ${formatEndpoint(at)} requires TLS: pass credentials, or caFile, certFile and keyFile` : '';
}

function timeoutsUntil(until: number): HedgeTimeouts {
  const leftMs = Math.max(1, Math.ceil(until - performance.now()));
  return { ...ATTEMPT_TIMEOUTS, limitMs: Math.min(leftMs, ATTEMPT_TIMEOUTS.limitMs) };
}
