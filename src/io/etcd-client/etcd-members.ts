/**
 * Selects which member of a standalone etcd cluster to use. Requests and watches go to one member at a time. The client
 * switches to another member if the current one fails, or if the other member responds first despite being tried later.
 * Each node orders the members differently, which spreads the load.
 */
import { randomInt } from 'node:crypto';
import * as grpc from '@grpc/grpc-js';
import type { Logger } from '../../model/ports/logger.ts';
import { withoutIpServerName } from '../tls/grpc-server-name.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import type { EtcdFailure } from './etcd-failures.ts';

/**
 * The delay before the preferred member is tried first again. The client switches back to it if it responds in time.
 */
const RETURN_MS = 15_000;
/** The channel options. They cap the reconnect back-off, so that a member is used again soon after an outage. */
const CHANNEL: grpc.ChannelOptions = {
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 1_000,
  // By default, etcd allows a ping every five seconds.
  'grpc.keepalive_time_ms': 10_000,
  'grpc.keepalive_timeout_ms': 3_000,
  'grpc.max_receive_message_length': -1,
  'grpc.enable_http_proxy': 0,
  'grpc.enable_channelz': 0,
  // Use separate connections, so that large messages do not delay lease renewals.
  'grpc.use_local_subchannel_pool': 1,
};

export class EtcdMember {
  readonly url: string;
  /** The client for lease renewals and other short messages. */
  brief: grpc.Client;
  /** The client for log entries, snapshots and watches. */
  bulk: grpc.Client;
  /** Whether the member is known to belong to the same etcd cluster as the others. */
  isAdmitted = false;
  /** The reason why the member is not being used, or undefined while it is responding. */
  failure: string | undefined;
  /** The time of the oldest unanswered request, or Infinity if there is none. */
  unansweredSince: number = Number.POSITIVE_INFINITY;

  constructor(url: string, credentials: grpc.ChannelCredentials) {
    this.url = url;
    this.brief = this.#connect(credentials);
    this.bulk = this.#connect(credentials);
  }

  /** Uses the given credentials for new requests. Requests in flight continue. */
  reconnect(credentials: grpc.ChannelCredentials): void {
    this.close();
    this.brief = this.#connect(credentials);
    this.bulk = this.#connect(credentials);
  }

  close(): void {
    this.brief.close();
    this.bulk.close();
  }

  /** Creates a client that connects on its first request. */
  #connect(credentials: grpc.ChannelCredentials): grpc.Client {
    return new grpc.Client(this.url.replace(/^https?:\/\//, ''), withoutIpServerName(credentials), CHANNEL);
  }
}

/**
 * The timeouts for a request. If a member has not responded after `hedgeMs`, another one is tried. `limitMs` is the
 * total time allowed for all attempts.
 */
export interface HedgeTimeouts {
  readonly hedgeMs: number;
  readonly limitMs: number;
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
    { hedgeMs, limitMs }: HedgeTimeouts,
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
      if (asked < order.length) hedge = setTimeout(askNext, Math.max(0, hedgeMs - silentMs)).unref();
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
