/**
 * Selects which member of a standalone etcd cluster to use. Requests and watches go to one member at a time. The client
 * switches to another member if the current one fails, or if the other member responds first despite being tried later.
 * Each node orders the members differently, which spreads the load.
 */
import { randomInt } from 'node:crypto';
import type * as grpc from '@grpc/grpc-js';
import type { Logger } from '../../model/ports/logger.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import { EtcdConnection } from './etcd-connection.ts';
import type { EtcdFailure } from './etcd-failures.ts';

/**
 * The delay before the preferred member is tried first again. The client switches back to it if it responds in time.
 */
const RETURN_MS = 15_000;
/** On a slow link, a ping waits behind the data that is being uploaded. */
const UPLOAD_PING_TIMEOUT_MS = 30_000;

export class EtcdMember {
  readonly url: string;
  /** Whether the member is known to belong to the same etcd cluster as the others. */
  isAdmitted = false;
  /** The reason why the member is not being used, or undefined while it is responding. */
  failure: string | undefined;
  /** The time of the oldest unanswered request, or Infinity if there is none. */
  unansweredSince: number = Number.POSITIVE_INFINITY;
  #credentials: grpc.ChannelCredentials;
  #connections: { brief?: EtcdConnection; bulk?: EtcdConnection; urgent?: EtcdConnection; upload?: EtcdConnection } =
    {};
  #isClosed = false;

  constructor(url: string, credentials: grpc.ChannelCredentials) {
    this.url = url;
    this.#credentials = credentials;
  }

  /** The connection for lease renewals and other short messages. */
  get brief(): EtcdConnection {
    this.#connections.brief ??= this.#connect();
    return this.#connections.brief;
  }

  /** The connection for log entries, snapshots and watches. */
  get bulk(): EtcdConnection {
    this.#connections.bulk ??= this.#connect();
    return this.#connections.bulk;
  }

  /** The connection for the recipes' lease renewals while {@link brief} is busy. */
  get urgent(): EtcdConnection {
    this.#connections.urgent ??= this.#connect();
    return this.#connections.urgent;
  }

  /** The connection for the recipes' writes of large values. */
  get upload(): EtcdConnection {
    this.#connections.upload ??= this.#connect(UPLOAD_PING_TIMEOUT_MS);
    return this.#connections.upload;
  }

  /** Uses the given credentials for new requests. Requests in flight continue. */
  reconnect(credentials: grpc.ChannelCredentials): void {
    for (const connection of Object.values(this.#connections)) connection.close();
    this.#connections = {};
    this.#credentials = credentials;
  }

  close(): void {
    this.#isClosed = true;
    for (const connection of Object.values(this.#connections)) connection.close();
  }

  #connect(pingTimeoutMs?: number): EtcdConnection {
    const connection = new EtcdConnection(this.url, this.#credentials, pingTimeoutMs);
    if (this.#isClosed) connection.close();
    return connection;
  }
}

/**
 * The timeouts for a request. If a member has not responded after `hedgeMs`, another one is tried. `limitMs` is the
 * total time allowed for all attempts.
 */
export interface HedgeTimeouts {
  readonly hedgeMs: number;
  readonly limitMs: number;
  /** If this returns false, the hedge is postponed by `hedgeMs`. Default: it is never postponed. */
  readonly mayHedge?: () => boolean;
}

/** Sends the request to one member. The attempt must complete by the deadline. */
export type AskMember<Answer extends { readonly kind: string }> = (
  member: EtcdMember,
  deadline: number,
  onEnd: (answer: Answer | EtcdFailure) => void,
) => void;

export class EtcdMembers {
  readonly all: readonly EtcdMember[];
  readonly #logger: Logger;
  readonly #onMoved: () => void;
  #current: EtcdMember;
  #returnAt = Number.POSITIVE_INFINITY;
  #isClosed = false;

  /** `onMoved` is called when {@link current} changes. */
  constructor(
    urls: readonly string[],
    credentials: grpc.ChannelCredentials,
    { logger, onMoved }: { readonly logger: Logger; readonly onMoved: () => void },
  ) {
    this.all = shuffled(urls).map((url) => new EtcdMember(url, credentials));
    this.#current = this.all[0] as EtcdMember;
    this.#logger = logger;
    this.#onMoved = onMoved;
  }

  get current(): EtcdMember {
    return this.#current;
  }

  /**
   * Tries the members in turn until one responds, moving on when a member fails or is slow. A request may therefore be
   * executed twice, and must be idempotent.
   */
  ask<Answer extends { readonly kind: string }>(
    { hedgeMs, limitMs, mayHedge }: HedgeTimeouts,
    askMember: AskMember<Answer>,
    onAnswer: (answer: Answer | EtcdFailure) => void,
  ): void {
    const order = this.#order();
    const deadline = Date.now() + limitMs;
    const failures = new Map<EtcdMember, string>();
    let asked = 0;
    let isOver = false;
    let hedge: NodeJS.Timeout | undefined;
    const finish = (answer: Answer | EtcdFailure): void => {
      isOver = true;
      clearTimeout(hedge);
      onAnswer(answer);
    };
    const onEnd = (member: EtcdMember, answer: Answer | EtcdFailure): void => {
      if (Date.now() < deadline) member.unansweredSince = Number.POSITIVE_INFINITY;
      if (!isFailure(answer) || answer.isRefused) {
        this.#onResponded(member);
        if (isOver) return;
        for (const [other, reason] of failures) this.#onFailed(other, reason);
        this.#prefer(member);
        finish(answer);
        return;
      }
      // If no member responds, none is marked as failed, because etcd may be electing a leader.
      if (isOver) return this.#onFailed(member, answer.reason);
      failures.set(member, answer.reason);
      askNext();
    };
    const onSlow = (): void => {
      if (Date.now() >= deadline || mayHedge?.() !== false) askNext();
      else hedge = setTimeout(onSlow, hedgeMs).unref();
    };
    const askNext = (): void => {
      clearTimeout(hedge);
      const member = order[asked];
      // The deadline may have passed while the process was paused. Attempts in flight are always awaited.
      if (member === undefined || this.#isClosed || (asked > 0 && Date.now() >= deadline)) {
        if (failures.size < asked) return;
        const reasons = [...failures].map(([{ url }, why]) => `${url}: ${why}`).join('; ');
        return finish({ kind: 'failed', reason: this.#isClosed ? 'the client is closed' : reasons, isRefused: false });
      }
      asked += 1;
      const now = performance.now();
      const silentMs = Math.max(0, now - member.unansweredSince);
      member.unansweredSince = Math.min(member.unansweredSince, now);
      if (asked < order.length) hedge = setTimeout(onSlow, Math.max(0, hedgeMs - silentMs)).unref();
      try {
        askMember(member, deadline, (answer) => onEnd(member, answer));
      } catch (error) {
        // Later attempts start from a timer or a callback, where no caller could catch the error.
        queueMicrotask(() => onEnd(member, { kind: 'failed', reason: errorMessage(error), isRefused: false }));
      }
    };
    askNext();
  }

  /** Marks a member as verified. Once any member has been verified, unverified members are not used. */
  admit(member: EtcdMember): void {
    member.isAdmitted = true;
    if (!this.#current.isAdmitted) this.#current = member;
  }

  reconnect(credentials: grpc.ChannelCredentials): void {
    if (this.#isClosed) return;
    for (const member of this.all) member.reconnect(credentials);
  }

  [Symbol.dispose](): void {
    this.#isClosed = true;
    for (const member of this.all) member.close();
  }

  #order(): EtcdMember[] {
    const others = this.all.filter(
      (member) => member !== this.#current && member.isAdmitted === this.#current.isAdmitted,
    );
    const order = [
      this.#current,
      ...others.filter(({ failure }) => failure === undefined),
      ...others.filter(({ failure }) => failure !== undefined),
    ];
    const first = this.all[0] as EtcdMember;
    const now = performance.now();
    if (now < this.#returnAt || !order.includes(first)) return order;
    this.#returnAt = now + RETURN_MS;
    return [first, ...order.filter((member) => member !== first)];
  }

  #prefer(member: EtcdMember): void {
    if (member === this.#current) return;
    this.#current = member;
    this.#returnAt = member === this.all[0] ? Number.POSITIVE_INFINITY : performance.now() + RETURN_MS;
    this.#onMoved();
  }

  #onResponded(member: EtcdMember): void {
    if (member.failure === undefined) return;
    member.failure = undefined;
    this.#logger.log('info', 'etcd', { text: `${member.url} is responding again` });
  }

  #onFailed(member: EtcdMember, reason: string): void {
    if (member.failure === undefined)
      this.#logger.log('warn', 'etcd', { text: `${member.url} is not responding, but other endpoints are: ${reason}` });
    member.failure = reason;
  }
}

function isFailure(answer: { readonly kind: string }): answer is EtcdFailure {
  return answer.kind === 'failed';
}

function shuffled<T>(items: readonly T[]): T[] {
  const rest = [...items];
  return items.map(() => rest.splice(randomInt(rest.length), 1)[0] as T);
}
