/**
 * Resolves a name conflict with a plain Serf agent. All members vote on which address the name belongs to, and the
 * process in the minority stops. See serf-wire.md 17.3 and Serf's resolveNodeConflict.
 */
import { utf8 } from '../../base/bytes.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import { formatIpAddress } from '../../wire/memberlist/address.ts';
import { decodeQueryPayload } from '../../wire/serf/payloads.ts';
import type { OwnQuery, QueryKey, QueryListener } from './pending-queries.ts';

/** The minimum interval between votes, which gives the loser time to stop. */
const BETWEEN_VOTES_MS = 15_000;

export interface NameVoteHost {
  readonly name: string;
  /** Returns this node's gossip address. */
  readonly address: () => Endpoint;
  openQuery(ownQuery: OwnQuery, listener: QueryListener, now: MonotonicMs): QueryKey | string;
  /** Called if this process must stop. */
  lost(reason: string): void;
}

/**
 * The other process that has this node's name. If no votes are cast and the opponent is a plain Serf agent, the agent
 * stops and this node keeps running. If the opponent is a funknode, this node stops instead.
 */
export interface VoteOpponent {
  readonly at: Endpoint;
  readonly isAgent: boolean;
}

export class NameVote {
  readonly #host: NameVoteHost;
  #isOpen = false;
  #endedAt: MonotonicMs = Number.NEGATIVE_INFINITY;

  constructor(host: NameVoteHost) {
    this.#host = host;
  }

  /** Starts a vote, once the other process is known to be alive. */
  begin(claimant: VoteOpponent, now: MonotonicMs): void {
    if (this.#isOpen || now - this.#endedAt < BETWEEN_VOTES_MS) return;
    const votes = { all: 0, ours: 0 };
    const ownQuery: OwnQuery = {
      name: '_serf_conflict',
      payload: utf8(this.#host.name),
      filters: [],
      wantsAck: false,
      isSpread: true,
      relayFactor: 0,
      timeoutMs: undefined,
    };
    const opened = this.#host.openQuery(
      ownQuery,
      {
        onAck: () => undefined,
        onResponse: (_from, payload) => this.#count(payload, votes),
        onEnd: () => this.#decide(claimant, votes),
      },
      now,
    );
    this.#isOpen = typeof opened !== 'string';
    if (this.#isOpen) this.#endedAt = now;
  }

  #count(payload: Uint8Array, votes: { all: number; ours: number }): void {
    const vote = decodeQueryPayload(payload);
    if (vote.kind !== 'conflictResponse') return;
    votes.all += 1;
    const { host, port } = this.#host.address();
    // Compare the normalized IP addresses, so that an IPv4-mapped address equals the plain one.
    if (vote.member?.port === port && formatIpAddress(vote.member.address) === host) votes.ours += 1;
  }

  #decide({ at, isAgent }: VoteOpponent, { all, ours }: { readonly all: number; readonly ours: number }): void {
    this.#isOpen = false;
    const isLost = all === 0 ? !isAgent : ours < Math.floor(all / 2) + 1;
    if (!isLost) return;
    const verdict =
      all === 0
        ? 'there are no other members to vote on the conflict'
        : `${all - ours} of ${all} members voted for that process`;
    this.#host.lost(`another process uses the name ${this.#host.name} at ${formatEndpoint(at)}, and ${verdict}`);
  }
}
