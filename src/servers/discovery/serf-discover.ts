/**
 * Finds and joins Serf agents through mDNS, like Serf's `-discover=NAME` option, and answers their queries. Agents send
 * queries from a separate port and receive the responses there. There are no unsolicited announcements. See
 * serf-wire.md 21.
 */
import type { ReportFailure } from '../../model/node/contained-failures.ts';
import { isIP } from 'node:net';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import type { MdnsInterface } from './links.ts';
import { MdnsLinks } from './mdns-links.ts';
import type { ReceivedQuery } from './mdns-socket.ts';
import { RateLimit } from './rate-limit.ts';
import type { DnsRecord } from './records.ts';
import { type SerfIdentity, serfAnswers, serfPeersIn, serfService } from './serf-records.ts';

export interface SerfDiscoverOptions extends SerfIdentity {
  readonly interface: MdnsInterface;
  /** Joins the endpoints without replaying past events, and resolves with the number that responded. */
  readonly join: (endpoints: readonly Endpoint[]) => Promise<number>;
  /** Returns whether a live member already has this address, in which case there is no need to join it. */
  readonly isMember: (endpoint: Endpoint) => boolean;
  readonly onWarning: (text: string) => void;
  readonly reportFailure?: ReportFailure;
}

/**
 * When to send the first queries. Serf agents send one query at startup and then one per minute, but this node sends
 * more at first because packets can be lost.
 */
const POLLS_MS: readonly number[] = [0, 1_000, 4_000, 15_000];
const POLL_MS = 60_000;
/**
 * How long to wait for more responses, so that nodes found in one burst are joined in a single call. Serf agents do the
 * same.
 */
const QUIET_MS = 100;
/** The maximum number of nodes that have been found but not yet joined. */
const FOUND_MAX = 256;
const PACKETS_PER_SECOND_MAX = 200;
const REPLIES_PER_SECOND_MAX = 20;

export class SerfDiscover {
  readonly #options: SerfDiscoverOptions;
  readonly #found: Map<string, Endpoint> = new Map();
  readonly #packets: RateLimit = new RateLimit(PACKETS_PER_SECOND_MAX);
  readonly #replies: RateLimit = new RateLimit(REPLIES_PER_SECOND_MAX);
  #responder: MdnsLinks | undefined;
  #querier: MdnsLinks | undefined;
  #poll: NodeJS.Timeout | undefined;
  #quiet: NodeJS.Timeout | undefined;
  #polls = 0;
  #isJoining = false;
  #stopping: Promise<void> | undefined;

  constructor(options: SerfDiscoverOptions) {
    this.#options = options;
  }

  /** Starts discovery. Rejects with `DiscoveryError` if mDNS is unavailable. */
  async start(): Promise<void> {
    const { interface: on, onWarning, reportFailure } = this.#options;
    const shared = {
      onQuery: () => undefined,
      onResponse: () => undefined,
      onWarning,
      reportFailure,
      onLink: () => undefined,
    };
    const own = 'own interface' as const;
    this.#responder = await MdnsLinks.open({
      on,
      reach: own,
      listener: {
        ...shared,
        onQuery: (query) => this.#onQuery(query),
        onLink: ({ kind }) => {
          if (kind !== 'left') this.#restartQueries();
        },
      },
    });
    this.#querier = await MdnsLinks.open({
      on,
      reach: own,
      side: 'own',
      listener: { ...shared, onResponse: (records) => this.#onResponse(records) },
    });
    this.#sendQuery();
  }

  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  async #stop(): Promise<void> {
    clearTimeout(this.#poll);
    clearTimeout(this.#quiet);
    await Promise.all([this.#querier?.close(), this.#responder?.close()]);
  }

  /** Restarts the queries, to find agents that started while the interface was down. */
  #restartQueries(): void {
    this.#polls = 0;
    clearTimeout(this.#poll);
    // Wait for the query socket to be reopened, which takes up to a second.
    this.#poll = setTimeout(() => this.#sendQuery(), POLLS_MS[1]);
  }

  #sendQuery(): void {
    if (this.#stopping !== undefined) return;
    this.#querier?.query([{ name: serfService(this.#options.name), type: 'PTR' }]);
    const at = POLLS_MS[this.#polls];
    const next = POLLS_MS[this.#polls + 1];
    this.#polls += 1;
    this.#poll = setTimeout(() => this.#sendQuery(), at === undefined || next === undefined ? POLL_MS : next - at);
  }

  #onQuery(query: ReceivedQuery): void {
    const now = performance.now();
    if (this.#stopping !== undefined || !this.#packets.take(now)) return;
    const answers = query.questions.flatMap((question) => serfAnswers(this.#options, question));
    if (answers.length > 0 && this.#replies.take(now))
      this.#responder?.respondTo(query, [], { answers, additionals: [] });
  }

  #onResponse(records: readonly DnsRecord[]): void {
    if (this.#stopping !== undefined || !this.#packets.take(performance.now())) return;
    const { name, endpoint, isMember } = this.#options;
    for (const peer of serfPeersIn(records, name)) {
      const at = formatEndpoint(peer);
      // Records may contain both IPv4 and IPv6 addresses, but only those that match our own IP version are reachable.
      const isReachable = isIP(peer.host) === (isIP(endpoint.host) || isIP(peer.host));
      const isNewPeer = at !== formatEndpoint(endpoint) && isReachable && !isMember(peer);
      if (isNewPeer && this.#found.size < FOUND_MAX) this.#found.set(at, peer);
    }
    if (this.#found.size === 0) return;
    clearTimeout(this.#quiet);
    this.#quiet = setTimeout(() => this.#join(), QUIET_MS);
  }

  /** Joins the agents that were found. Any that are unreachable are rediscovered by the next query. */
  #join(): void {
    if (this.#stopping !== undefined || this.#isJoining) return;
    const peers = [...this.#found.values()];
    this.#found.clear();
    this.#isJoining = true;
    this.#options
      .join(peers)
      .catch((error: unknown) => {
        this.#options.onWarning(`found a node through mDNS, but failed to join it: ${errorMessage(error)}`);
      })
      .finally(() => {
        this.#isJoining = false;
        // Peers that were found during this join would otherwise wait for the next query.
        if (this.#found.size > 0) this.#join();
      });
  }
}
