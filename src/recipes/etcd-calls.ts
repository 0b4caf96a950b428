/** Calls to the endpoints of a store with etcd's API: the next one when one is silent, again when all are, with a name and password if need be. */
import * as grpc from '@grpc/grpc-js';
import { UnreachableError } from '../client/client-errors.ts';
import { OutcomeUnknownError } from '../api/handle-errors.ts';
import { shownNode } from '../io/tls/shown-authority.ts';
import { type EtcdMember, EtcdMembers, type Patience } from '../io/etcd-client/etcd-members.ts';
import type { Method } from '../io/transport/etcd-wire.ts';
import { formatEndpoint, parseEndpoint } from '../model/endpoint.ts';
import { StoreRefusedError } from './errors.ts';
import type { ResolvedSource } from './source.ts';
import { NO_LOG, openStoreTls, type StoreTls } from './store-tls.ts';

/** Another endpoint is asked after `hedgeMs`. */
const PATIENCE: Patience = { hedgeMs: 500, limitMs: 3_000 };
const PAUSE_MS = 50;
const PAUSE_MS_MAX = 1_000;
const TLS_PROBE_MS = 2_000;
/** An answer from another cluster is accepted when all endpoints agree on it, as after a restore, or when the known cluster was silent for this long. */
const STRANGER_AFTER_MS = 30_000;

/** Codes of an endpoint that cannot answer; refusals have others. */
const SILENT: readonly grpc.status[] = [
  grpc.status.UNAVAILABLE,
  grpc.status.DEADLINE_EXCEEDED,
  grpc.status.CANCELLED,
  grpc.status.UNKNOWN,
  grpc.status.INTERNAL,
];
/** Messages that concern one endpoint or moment only. */
const PASSES = /not supported for learner|not capable|too many requests/;
const NEVER_SENT = /^No connection established/;
const OLD_TOKEN = /invalid auth token|revision of auth store is old/;

export type AnyMethod<Request, Response> = Method<Request, Response> & { readonly requestStream: boolean };
export interface WithHeader {
  readonly header: { readonly clusterId: unknown } | null;
}

export interface Terms {
  /** So long the request is repeated while nobody answers. */
  readonly limitMs: number;
  /** It changes something: after a silent attempt, a refusal does not say that nothing has changed. */
  readonly isWrite?: boolean;
}

export interface Answered<Response> {
  readonly response: Response;
  /** There was an earlier attempt without an answer. */
  readonly isRepeated: boolean;
  /** For a while, no endpoint answered. */
  readonly wasDelayed: boolean;
}

interface Failure {
  readonly kind: 'failed';
  readonly reason: string;
  readonly isRefused: boolean;
  /** The request may have taken effect all the same. */
  readonly isDoubtful?: boolean;
}

interface Tally {
  /** Attempts that have or may have taken effect. */
  doubtful: number;
}

interface Question<Request, Response> {
  readonly method: AnyMethod<Request, Response>;
  readonly request: Request;
  readonly until: number;
}

type Answer<Response> = { readonly kind: 'answer'; readonly response: Response } | Failure;

interface Opened {
  readonly members: EtcdMembers;
  readonly tls: StoreTls;
  /** What `members` connect with. */
  credentials: grpc.ChannelCredentials;
  readonly address: ResolvedSource;
}

export class EtcdCalls {
  readonly #find: () => ResolvedSource;
  readonly #authenticate: AnyMethod<{ name: string; password: string }, WithHeader & { readonly token: string }>;
  readonly #onMoved: () => void;
  #opening: Promise<Opened> | undefined;
  #token: string | undefined;
  #cluster: string | undefined;
  #heardAt = 0;
  /** The cluster for which each endpoint last answered, by URL. */
  readonly #clusters: Map<string, string> = new Map();
  #isClosed = false;

  /** `find` is called with the first request, and again after it has thrown. `onMoved`: another endpoint is used from now on. */
  constructor(
    find: () => ResolvedSource,
    authenticate: AnyMethod<{ name: string; password: string }, WithHeader & { readonly token: string }>,
    onMoved: () => void,
  ) {
    this.#find = find;
    this.#authenticate = authenticate;
    this.#onMoved = onMoved;
  }

  async ask<Request, Response extends WithHeader>(
    method: AnyMethod<Request, Response>,
    request: Request,
    { limitMs, isWrite = false }: Terms,
  ): Promise<Answered<Response>> {
    const until = performance.now() + limitMs;
    const tally: Tally = { doubtful: 0 };
    for (let pauseMs = PAUSE_MS; ; pauseMs = Math.min(2 * pauseMs, PAUSE_MS_MAX)) {
      const { address } = await this.#open();
      const answer = (await this.#introduce(address, until)) ?? (await this.#once({ method, request, until }, tally));
      if (answer.kind === 'answer')
        return { response: answer.response, isRepeated: tally.doubtful > 1, wasDelayed: pauseMs > PAUSE_MS };
      if (answer.isRefused && OLD_TOKEN.test(answer.reason) && address.user !== undefined) this.#token = undefined;
      else if (answer.isRefused && isWrite && tally.doubtful > 0)
        throw new OutcomeUnknownError(`one attempt got no response, and the retry was refused: ${answer.reason}`);
      else if (answer.isRefused) throw new StoreRefusedError(answer.reason);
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

  /** The endpoint that is in use. */
  async member(): Promise<EtcdMember> {
    return (await this.#open()).members.current;
  }

  metadata(): grpc.Metadata {
    const metadata = new grpc.Metadata();
    if (this.#token !== undefined) metadata.set('token', this.#token);
    return metadata;
  }

  close(): void {
    this.#isClosed = true;
    const close = ({ members, tls }: Opened): void => {
      members[Symbol.dispose]();
      tls.close();
    };
    // What could not be opened need not be closed.
    this.#opening?.then(close, () => undefined);
  }

  async #open(): Promise<Opened> {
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

  async #connect(): Promise<Opened> {
    const address = this.#find();
    const tls = await openStoreTls(address);
    const credentials = tls.credentials();
    const members = new EtcdMembers(address.endpoints, credentials, { logger: NO_LOG, onMoved: this.#onMoved });
    this.#token = address.credentials?.token;
    return { members, tls, credentials, address };
  }

  /** Exchanges name and password for a token, which the store may forget. Resolves with what went wrong. */
  async #introduce({ user, password = '' }: ResolvedSource, until: number): Promise<Failure | undefined> {
    if (user === undefined || this.#token !== undefined) return undefined;
    const answer = await this.#once({ method: this.#authenticate, request: { name: user, password }, until });
    if (answer.kind === 'failed') return { ...answer, reason: `user ${user}: ${answer.reason}` };
    this.#token = answer.response.token;
    return undefined;
  }

  /** Asks the endpoints one after the other until one answers. */
  async #once<Request, Response extends WithHeader>(
    { method, request, until }: Question<Request, Response>,
    tally: Tally = { doubtful: 0 },
  ): Promise<Answer<Response>> {
    const { members } = await this.#open();
    return await new Promise((resolve) => {
      members.ask<Answer<Response>>(
        patience(until),
        (member, deadline, onEnd) => {
          tally.doubtful += 1;
          this.#call({ member, members, deadline, method, request }, (answer) => {
            if (answer.kind === 'failed' && !answer.isDoubtful) tally.doubtful -= 1;
            onEnd(answer);
          });
        },
        resolve,
      );
    });
  }

  #call<Request, Response extends WithHeader>(
    { member, members, deadline, method, request }: Call<Request, Response>,
    onEnd: (answer: Answer<Response>) => void,
  ): void {
    const { path, requestSerialize, responseDeserialize, requestStream } = method;
    const client = member.brief;
    const onAnswer = (response: Response): void => onEnd(this.#checked(response, member, members));
    if (!requestStream) {
      client.makeUnaryRequest(
        path,
        requestSerialize,
        responseDeserialize,
        request,
        this.metadata(),
        { deadline },
        (error, response) => (error !== null || response === undefined ? onEnd(failureOf(error)) : onAnswer(response)),
      );
      return;
    }
    // One message in a stream of its own, for renewals of leases.
    const stream = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, this.metadata(), {
      deadline,
    });
    let isOver = false;
    const endOnce = (end: () => void): void => {
      if (isOver) return;
      isOver = true;
      end();
      stream.cancel();
    };
    stream.on('data', (response: Response) => endOnce(() => onAnswer(response)));
    stream.on('error', (error: grpc.ServiceError) => endOnce(() => onEnd(failureOf(error))));
    stream.on('end', () => endOnce(() => onEnd(failureOf(null))));
    stream.write(request);
  }

  /** Endpoints of two clusters in one list would let two processes hold the same lock. */
  #checked<Response extends WithHeader>(
    response: Response,
    { url }: EtcdMember,
    { all }: EtcdMembers,
  ): Answer<Response> {
    const cluster = String(response.header?.clusterId ?? '');
    const now = performance.now();
    this.#clusters.set(url, cluster);
    const isAgreed = all.every((member) => this.#clusters.get(member.url) === cluster);
    if (
      this.#cluster !== undefined &&
      cluster !== this.#cluster &&
      !isAgreed &&
      now - this.#heardAt < STRANGER_AFTER_MS
    )
      return {
        kind: 'failed',
        reason: 'the endpoint belongs to a different cluster than the others',
        isRefused: false,
      };
    this.#cluster = cluster;
    this.#heardAt = now;
    return { kind: 'answer', response };
  }
}

interface Call<Request, Response> {
  readonly member: EtcdMember;
  readonly members: EtcdMembers;
  readonly deadline: number;
  readonly method: AnyMethod<Request, Response>;
  readonly request: Request;
}

/** A port that requires TLS only closes a plain connection, which says nothing about the cause. */
async function adviseTls({ endpoints }: ResolvedSource, reason: string): Promise<string> {
  const plain = endpoints.find((url) => url.startsWith('http:'));
  const at = plain === undefined ? undefined : parseEndpoint(plain.slice('http://'.length));
  if (at === undefined || /ECONNREFUSED|ENOTFOUND|the attempt timed out/.test(reason)) return '';
  const isSecured = await shownNode(at, AbortSignal.timeout(TLS_PROBE_MS)).then(
    () => true,
    () => false,
  );
  return isSecured ? `; ${formatEndpoint(at)} requires TLS: pass credentials, or caFile, certFile and keyFile` : '';
}

function patience(until: number): Patience {
  const leftMs = Math.max(1, Math.ceil(until - performance.now()));
  return { ...PATIENCE, limitMs: Math.min(leftMs, PATIENCE.limitMs) };
}

export function failureOf(error: grpc.ServiceError | null): Failure {
  if (error === null)
    return { kind: 'failed', reason: 'the connection was closed', isRefused: false, isDoubtful: true };
  const { code, details } = error;
  const reason = code === grpc.status.DEADLINE_EXCEEDED ? 'the attempt timed out' : plainReason(details);
  const isSilent = SILENT.includes(code);
  const isDoubtful = isSilent && !NEVER_SENT.test(details);
  return { kind: 'failed', reason, isRefused: !isSilent && !PASSES.test(reason), isDoubtful };
}

/** For failed connections, the error of the system; the rest is about the library. */
function plainReason(details: string): string {
  return (/Last error: (?:Error: )?(.+?)(?:\. Resolution note:.*)?$/s.exec(details)?.[1] ?? details).trim();
}
