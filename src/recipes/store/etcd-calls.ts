/**
 * Sends requests to the endpoints of an etcd-compatible store. It fails over when an endpoint does not respond, retries
 * when all of them fail, and authenticates with a user name and password if necessary. Small writes go to the leader.
 */
import type * as grpc from '@grpc/grpc-js';
import { sleep } from '../../api/abortable.ts';
import { backoffMs } from '../../base/backoff.ts';
import { UnreachableError, UNSET_SECRET } from '../../client/client-errors.ts';
import { isFromSecret } from '../../client/secret-credentials.ts';
import { OutcomeUnknownError } from '../../api/handle-errors.ts';
import { withoutContext } from '../../io/no-context.ts';
import { fetchPresentedNode } from '../../io/tls/presented-ca.ts';
import { PORT_NAMES, portKindAt } from '../../io/transport/port-kind.ts';
import { hostAndPortOf, type EtcdConnection } from '../../io/etcd-client/etcd-connection.ts';
import { type EtcdMember, EtcdMembers } from '../../io/etcd-client/etcd-members.ts';
import { type EtcdFailure, OLD_TOKEN } from '../../io/etcd-client/etcd-failures.ts';
import { identifyEtcd } from '../../io/etcd-client/etcd-identity.ts';
import {
  type CallResult,
  callEtcd,
  type EtcdPath,
  type RequestFor,
  type ResponseFor,
  RPC,
} from '../../io/etcd-client/etcd-rpc.ts';
import { formatEndpoint, parseEndpoint } from '../../model/endpoint.ts';
import { withEarlierError } from '../../model/text/error-text.ts';
import { StoreRefusedError } from '../errors.ts';
import { EtcdLeader } from '../../io/etcd-client/etcd-leader.ts';
import { type Attempt, EtcdProgress, type TimedCall } from './etcd-progress.ts';
import type { StoreAddress } from './store-address.ts';
import { encodeText, type Silence } from './store.ts';
import { NO_LOG, openStoreTls, type StoreTls } from './store-tls.ts';

/** Another endpoint is tried when an attempt has made no progress for this long. */
const HEDGE_MS = 500;
/** An attempt is canceled after this long without progress. The next one gets twice as long. */
const STALL_MS = 3_000;
const HEDGES_BURST = 16;
/** Beyond the budget, a retry waits for the longest back-off. */
const RETRIES_BURST = 256;
const TIMED_OUT: EtcdFailure = { kind: 'failed', reason: 'the attempt timed out', isRefused: false, isDoubtful: true };
const BACKOFF_MS = 50;
const BACKOFF_MS_MAX = 1_000;
/** A larger write gets time for its upload, which would delay its failover. */
const LEADER_WRITE_BYTES_MAX = 8 * 1_024;
/** If the watches' endpoint has had no request for this long, it gets the next write. */
const CHECK_WATCHED_MS = 200;
const TLS_PROBE_MS = 2_000;
const TLS_PROBE_EVERY_MS = 10_000;

export interface EtcdCallOptions {
  /** How long the request is retried while it makes no progress. */
  readonly limitMs: number;
  /** The size of the request, unless it is negligible. */
  readonly bytes?: number;
  /** One of the request's keys. It is read to check the endpoint during a long upload. */
  readonly key?: string;
  /** An `urgent` request is always hedged, and never waits behind others. An `upload` must not delay others. */
  readonly traffic?: 'urgent' | 'upload' | undefined;
  /**
   * Whether the request is a write. If an attempt gets no response, a later rejection does not prove that the write had
   * no effect.
   */
  readonly isWrite?: boolean;
  /** Whether there are watches, which rely on requests to detect that the current endpoint has frozen. */
  readonly isWatching?: boolean;
  /** A pipelined write is not used for that check, because it would be overtaken. A read is sent instead. */
  readonly isPipelined?: boolean;
}

export interface CallResponse<Response> {
  readonly response: Response;
  /** Whether an earlier attempt got no response. */
  readonly isRepeated: boolean;
  /** Whether the request was delayed because all endpoints were temporarily unresponsive. */
  readonly wasDelayed: boolean;
}

interface PendingCall<Path extends EtcdPath> extends TimedCall {
  readonly path: Path;
  readonly request: RequestFor<Path>;
  readonly traffic: EtcdCallOptions['traffic'];
  readonly prefersLeader: boolean;
  /** The number of attempts that took effect or may have taken effect. */
  doubtful: number;
}

interface OpenConnection {
  readonly members: EtcdMembers;
  readonly tls: StoreTls;
  /** The credentials that `members` use to connect. */
  credentials: grpc.ChannelCredentials;
  readonly address: StoreAddress;
}

export class EtcdCalls {
  /** Called when small writes start or stop going to a leader. */
  onLeaderChanged?: () => void;
  readonly #find: () => StoreAddress;
  readonly #onMoved: () => void;
  readonly #onReplaced: () => void;
  readonly #progress: EtcdProgress = new EtcdProgress();
  readonly #leader: EtcdLeader = new EtcdLeader(() => this.onLeaderChanged?.());
  readonly #hedges: RetryBudget = new RetryBudget(HEDGES_BURST);
  readonly #retries: RetryBudget = new RetryBudget(RETRIES_BURST);
  #opening: Promise<OpenConnection> | undefined;
  #loggingIn: Promise<EtcdFailure | undefined> | undefined;
  /** The latest check for an endpoint that requires TLS, which all failing calls share. */
  #advice: { readonly text: Promise<string>; readonly at: number } | undefined;
  #adviceText = '';
  /** What the endpoints are, if they do not serve the etcd API. */
  #portAdvice: Promise<string> | undefined;
  #isProbing = false;
  /** When a request was last sent to the current endpoint. */
  #currentCheckedAt = 0;
  /** While there are any, the leader is not preferred, because its responses would hide a frozen upload. */
  #largeCalls = 0;
  /** An expired token is sent until it has been replaced, because a request without one would be refused for good. */
  #token: string | undefined;
  #isTokenExpired = false;
  #hasResponded = false;
  #isClosed = false;

  /**
   * `find` resolves the store's address. It is called on the first request, and again on the next request if it throws.
   * `onMoved` is called when the client switches to a different endpoint, and `onReplaced` when it follows its
   * endpoints to another cluster.
   */
  constructor(find: () => StoreAddress, onMoved: () => void, onReplaced: () => void) {
    this.#onReplaced = onReplaced;
    this.#find = find;
    this.#onMoved = onMoved;
  }

  async call<Path extends EtcdPath>(
    path: Path,
    request: RequestFor<Path>,
    { limitMs, bytes = 0, key, traffic, isWrite = false, isWatching = false, isPipelined = false }: EtcdCallOptions,
  ): Promise<CallResponse<ResponseFor<Path>>> {
    const until = performance.now() + limitMs;
    const isLarge = bytes > LEADER_WRITE_BYTES_MAX;
    if (isLarge) this.#largeCalls += 1;
    this.#progress.startCall();
    try {
      // Only the first attempt is checked, so that probes that a congested link loses cannot keep restarting an upload.
      const onSilentUpload = (): void => {
        if (key !== undefined && call.doubtful === 1) void this.#probe(key);
      };
      const isCheckDue = isWatching && performance.now() - this.#currentCheckedAt >= CHECK_WATCHED_MS;
      const prefersLeader = isWrite && this.#largeCalls === 0 && (!isCheckDue || isPipelined);
      if (prefersLeader && isCheckDue && key !== undefined) void this.#probe(key);
      const timed = { bytes, limitMs, until, stallMsMax: STALL_MS, onSilentUpload };
      const call = { path, request, traffic, prefersLeader, doubtful: 0, ...timed };
      // A request may serve many callers, or a loop that outlives its first one, so it belongs to no caller's trace.
      return await withoutContext(() => this.#retry(call, isWrite));
    } finally {
      if (isLarge) this.#largeCalls -= 1;
      this.#progress.endCall();
    }
  }

  get silence(): Silence {
    const { ms, reason } = this.#progress.silence;
    return { ms, reason: reason === undefined || this.#hasResponded ? reason : reason + this.#adviceText };
  }

  /** Returns the endpoint that is currently in use or, with `prefersLeader`, the one that gets the small writes. */
  async member(prefersLeader = false): Promise<EtcdMember> {
    const { members } = await this.#open();
    return (prefersLeader ? this.#leader.among(members) : undefined) ?? members.current;
  }

  /** Stops preferring a member, if it is the leader. */
  forgetLeader(member: EtcdMember): void {
    this.#leader.forget(member);
  }

  get token(): string | undefined {
    return this.#token;
  }

  /** Makes the next request log in again, unless the token has been replaced already. */
  expireToken(token: string | undefined): void {
    this.#isTokenExpired ||= token === this.#token;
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

  async #retry<Path extends EtcdPath>(
    call: PendingCall<Path>,
    isWrite: boolean,
  ): Promise<CallResponse<ResponseFor<Path>>> {
    let cause: string | undefined;
    for (let retries = 0; ; retries++) {
      const { address } = await this.#open();
      const loginFailure = await this.#logIn(address, call);
      const token = this.#token;
      const response = loginFailure ?? (await this.#attemptOnce(call));
      if (response.kind === 'response')
        return { response: response.response, isRepeated: call.doubtful > 1, wasDelayed: retries > 0 };
      if (response.isRefused && OLD_TOKEN.test(response.reason) && address.user !== undefined) this.expireToken(token);
      else if (response.isRefused && isWrite && call.doubtful > 0)
        throw new OutcomeUnknownError(`one attempt got no response, and the retry was refused: ${response.reason}`);
      else if (response.isRefused && response.isUnsupported) {
        this.#portAdvice ??= advisePort(address);
        throw new StoreRefusedError((await this.#portAdvice) + response.reason);
      } else if (response.isRefused) throw new StoreRefusedError(response.reason);
      if (response.reason.includes(TIMED_OUT.reason)) call.stallMsMax *= 2;
      else cause = response.reason;
      const isInBudget = call.traffic === 'urgent' || this.#retries.spend();
      const pauseMs = isInBudget ? backoffMs(retries, BACKOFF_MS, BACKOFF_MS_MAX) : BACKOFF_MS_MAX;
      const advice = !this.#hasResponded && !this.#isClosed ? this.#adviseTls(address, cause ?? response.reason) : '';
      if (this.#isClosed || performance.now() + pauseMs >= call.until) {
        const reason = response.reason === cause ? cause : withEarlierError(response.reason, cause);
        const why = `no response: ${reason}${await advice}`;
        throw isWrite && call.doubtful > 0 ? new OutcomeUnknownError(why) : new UnreachableError(why);
      }
      await sleep(pauseMs);
    }
  }

  /**
   * Distinguishes a frozen endpoint from a slow link, which delays all endpoints. If another endpoint responds to this
   * read first, the client switches to it, and the uploads follow.
   */
  async #probe(key: string): Promise<void> {
    if (this.#isProbing) return;
    this.#isProbing = true;
    try {
      if ((await this.#open()).members.all.length === 1) return;
      await this.call(RPC.range, { key: encodeText(key), countOnly: true }, { limitMs: STALL_MS, traffic: 'urgent' });
    } catch {
      // The upload reports its own failure.
    } finally {
      this.#isProbing = false;
    }
  }

  #adviseTls(address: StoreAddress, reason: string): Promise<string> | string {
    if (/ECONNREFUSED|ENOTFOUND|the attempt timed out/.test(reason)) return '';
    if (isFromSecret(address.credentials)) return adviseSecret(reason);
    const at = performance.now();
    if (this.#advice === undefined || at - this.#advice.at >= TLS_PROBE_EVERY_MS) {
      this.#advice = { text: adviseTls(address), at };
      void this.#advice.text.then((text) => {
        this.#adviceText = text;
      });
    }
    return this.#advice.text;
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

  async #connect(): Promise<OpenConnection> {
    if (this.#isClosed) throw new UnreachableError('no response: the client is closed');
    const address = this.#find();
    const tls = await openStoreTls(address);
    const credentials = tls.credentials();
    const members = this.#membersOf(address, credentials);
    await members.open();
    this.#token = address.credentials?.token;
    return { members, tls, credentials, address };
  }

  #membersOf({ endpoints, user, password }: StoreAddress, credentials: grpc.ChannelCredentials): EtcdMembers {
    const onMoved = (): void => {
      this.#progress.onMoved(members.current);
      this.#onMoved();
    };
    const members: EtcdMembers = new EtcdMembers(endpoints, credentials, {
      logger: NO_LOG,
      onMoved,
      onReplaced: this.#onReplaced,
      identify: (...probe) =>
        identifyEtcd(...probe, {
          token: user !== undefined && this.#isTokenExpired ? undefined : this.#token,
          user,
          password,
        }),
    });
    return members;
  }

  /**
   * Exchanges the user name and password for a token, which the store may later invalidate. Resolves with the failure,
   * if there is one.
   */
  #logIn({ user, password = '' }: StoreAddress, call: TimedCall): Promise<EtcdFailure | undefined> | undefined {
    if (user === undefined || (this.#token !== undefined && !this.#isTokenExpired)) return undefined;
    // Concurrent calls share one login, because checking a password is deliberately slow.
    const login = { ...call, path: RPC.authenticate, request: { name: user, password }, bytes: 0, doubtful: 0 };
    this.#loggingIn ??= this.#attemptOnce({ ...login, traffic: 'urgent', prefersLeader: false })
      .then((response) => {
        if (response.kind === 'failed') return { ...response, reason: `user ${user}: ${response.reason}` };
        this.#token = response.response.token;
        this.#isTokenExpired = false;
        return undefined;
      })
      .finally(() => {
        this.#loggingIn = undefined;
      });
    return this.#loggingIn;
  }

  /** Tries the endpoints in turn until one responds. */
  async #attemptOnce<Path extends EtcdPath>(call: PendingCall<Path>): Promise<CallResult<Path>> {
    const { members } = await this.#open();
    const unsupported: EtcdFailure[] = [];
    const leader = call.prefersLeader ? this.#leader.among(members) : undefined;
    if (leader === undefined || leader === members.current) this.#currentCheckedAt = performance.now();
    let hasLeaderResponded = false;
    let latest: Attempt | undefined;
    const mayHedge = (): boolean =>
      call.traffic === 'urgent' ||
      ((latest === undefined || this.#progress.isStalled(latest, HEDGE_MS)) && this.#hedges.spend());
    const response = await new Promise<CallResult<Path>>((resolve) => {
      members.call<CallResult<Path>>(
        {
          hedgeMs: HEDGE_MS,
          limitMs: Math.max(1, Math.min(call.stallMsMax, call.until - performance.now())),
          mayHedge,
        },
        (member, _deadline, onEnd) => {
          const isDirect = member === leader && member !== members.current;
          const connection = isDirect ? member.direct : this.#connectionFor(call, member);
          latest = this.#send(call, member, connection, (received) => {
            const result = members.checkCluster(member, received);
            this.#hasResponded ||= result.kind === 'response';
            hasLeaderResponded ||= member === leader && (result.kind === 'response' || result.isRefused);
            if (result.kind === 'failed' && !result.isDoubtful) call.doubtful -= 1;
            if (result.kind === 'failed' && result.isUnsupported) unsupported.push(result);
            onEnd(result);
          });
          call.doubtful += 1;
        },
        resolve,
        leader,
      );
    });
    if (leader !== undefined && !hasLeaderResponded) {
      this.#leader.forget(leader);
      if (leader !== members.current) this.#progress.onLeft(leader);
    }
    if (response.kind === 'response') {
      this.#leader.onResponse(response.response.header?.raftTerm ?? 0);
      if (call.prefersLeader) this.#leader.onWritten(members, this.#token);
    }
    // If none of the endpoints is an etcd server, retrying cannot help.
    const last = unsupported[members.all.length - 1];
    return last === undefined ? response : { ...last, isRefused: true };
  }

  /** Sends the request to one endpoint. */
  #send<Path extends EtcdPath>(
    call: PendingCall<Path>,
    member: EtcdMember,
    connection: EtcdConnection,
    onEnd: (result: CallResult<Path>) => void,
  ): Attempt {
    const token = call.path === RPC.authenticate ? undefined : this.#token;
    const options = { deadline: Number.POSITIVE_INFINITY, token };
    const sent = callEtcd(connection, call.path, call.request, options, (received) => {
      const result = received.kind === 'failed' && attempt.hasTimedOut ? TIMED_OUT : received;
      const hasResponded = result.kind === 'response' || result.isRefused;
      this.#progress.end(attempt, hasResponded ? undefined : `${member.url}: ${result.reason}`);
      if (hasResponded) {
        this.#hedges.onResponse();
        this.#retries.onResponse();
      }
      onEnd(result);
    });
    const attempt = this.#progress.start(call, member, connection, sent);
    return attempt;
  }

  /** The connection for urgent requests is opened only in a busy process, and no request waits for it to open. */
  #connectionFor({ traffic }: Pick<EtcdCallOptions, 'traffic'>, member: EtcdMember): EtcdConnection {
    if (traffic === 'upload') return member.upload;
    return traffic === 'urgent' && this.#progress.isBusy && member.urgent.open() ? member.urgent : member.brief;
  }
}

/**
 * Returns advice if the endpoint requires TLS. Such a port simply closes a plaintext connection, which gives no hint of
 * the cause.
 */
async function adviseTls({ endpoints }: StoreAddress): Promise<string> {
  const plain = endpoints.find((url) => url.startsWith('http:'));
  const at = plain === undefined ? undefined : parseEndpoint(plain.slice('http://'.length));
  if (at === undefined) return '';
  const isSecured = await fetchPresentedNode(at, AbortSignal.timeout(TLS_PROBE_MS)).then(
    () => true,
    () => false,
  );
  return isSecured
    ? `; ${formatEndpoint(at)} requires TLS: set FUNKNODE_SECRET, or pass credentials, or caFile, certFile and keyFile. An address that starts with "http://" never uses the secret`
    : '';
}

/** Explains OpenSSL's error to a client that has a secret. */
function adviseSecret(reason: string): string {
  if (reason.includes('wrong version number')) return `; the server does not use TLS: ${UNSET_SECRET}`;
  if (/certificate (is not yet valid|has expired)/.test(reason))
    return '; check the clocks on this machine and the node';
  return /self-signed|unable to (get|verify)/.test(reason) ? "; the cluster does not use this client's secret" : '';
}

/** Returns the start of the error message for endpoints that do not serve the etcd API. */
async function advisePort({ endpoints: [url = ''] }: StoreAddress): Promise<string> {
  const at = parseEndpoint(hostAndPortOf(url));
  const kind = at && (await portKindAt(at));
  if (kind === undefined || kind === 'etcd') return '';
  return `${hostAndPortOf(url)} is ${PORT_NAMES[kind]}, but the recipes need a client port (2379 by default): `;
}

const EARNED_PER_RESPONSE = 0.1;
/** The budget also grows with time, so that a client recovers although none of its requests succeeds. */
const EARNED_PER_MS = 0.01;

/** Limits hedges or retries to a share of the successful requests, so that they cannot overload a slow store. */
class RetryBudget {
  readonly #burst: number;
  #left: number;
  #earnedAt: number = performance.now();

  constructor(burst: number) {
    this.#burst = burst;
    this.#left = burst;
  }

  onResponse(): void {
    this.#left += EARNED_PER_RESPONSE;
  }

  /** Returns false if the budget is exhausted. */
  spend(): boolean {
    const now = performance.now();
    this.#left = Math.min(this.#burst, this.#left + (now - this.#earnedAt) * EARNED_PER_MS);
    this.#earnedAt = now;
    if (this.#left < 1) return false;
    this.#left -= 1;
    return true;
  }
}
