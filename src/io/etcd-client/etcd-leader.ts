/**
 * Finds the leader among a busy client's endpoints, so that a follower does not have to forward its writes. The result
 * is only a hint, because every endpoint accepts writes.
 */
import { type EtcdFailure, OLD_TOKEN } from './etcd-failures.ts';
import type { EtcdMember, EtcdMembers } from './etcd-members.ts';
import { type CallResult, callEtcd } from './etcd-rpc.ts';

const STATUS = '/etcdserverpb.Maintenance/Status';
const STATUS_TIMEOUT_MS = 1_000;
/** For a client with fewer writes, the search and the extra connection would cost more than they save. */
const WRITES_BEFORE_SEARCH = 8;
/** After this long without a write, the leader may have failed unnoticed, and the count starts again. */
const IDLE_MS = 5_000;
const SEARCHED_MEMBERS_MAX = 8;
/** The delay before another search in the same term, if an endpoint has failed. */
const RETRY_MS = 15_000;

export class EtcdLeader {
  readonly #onChanged: () => void;
  #member: EtcdMember | undefined;
  #term = 0;
  #writes = 0;
  #writtenAt = 0;
  #searchAt = 0;
  #isSearching = false;

  /** `onChanged` is called when a leader has been found, and when it is no longer used. */
  constructor(onChanged: () => void) {
    this.#onChanged = onChanged;
  }

  /** Returns the leader, if it is known and still listed. */
  among({ all }: EtcdMembers): EtcdMember | undefined {
    this.#resetIfIdle();
    if (this.#member !== undefined && !all.includes(this.#member)) this.forget(this.#member);
    return this.#member;
  }

  /** Stops using a leader that has failed or is slow. */
  forget(member: EtcdMember): void {
    if (member !== this.#member) return;
    this.#reset();
    this.#searchAt = performance.now() + RETRY_MS;
  }

  /** Takes the Raft term from any response. It is 0 if the response has none. */
  onResponse(term: number): void {
    if (term === 0 || term === this.#term) return this.#resetIfIdle();
    this.#reset();
    this.#term = term;
    this.#searchAt = 0;
  }

  /** Counts a write, and starts a search if one is due. */
  onWritten(members: EtcdMembers, token: string | undefined): void {
    this.#writtenAt = performance.now();
    this.#writes += 1;
    if (this.#writes < WRITES_BEFORE_SEARCH || this.#isSearching || members.all.length === 1) return;
    if (this.#member === undefined && this.#writtenAt >= this.#searchAt) void this.#search(members, token);
  }

  #resetIfIdle(): void {
    if (performance.now() - this.#writtenAt >= IDLE_MS) this.#reset();
  }

  #reset(): void {
    this.#writes = 0;
    if (this.#member === undefined) return;
    this.#searchAt = 0;
    this.#member.closeDirect();
    this.#member = undefined;
    this.#onChanged();
  }

  async #search(members: EtcdMembers, token: string | undefined): Promise<void> {
    const term = this.#term;
    const { current, all } = members;
    const check = async (member: EtcdMember): Promise<void> => {
      const connection = member === current ? 'brief' : 'direct';
      const status = members.checkCluster(member, await fetchStatus(member, connection, token));
      if (status.kind === 'response') {
        const { leader, header, raftTerm } = status.response;
        if (leader === header?.memberId && raftTerm === this.#term && this.#member === undefined) {
          this.#member = member;
          this.#onChanged();
        }
      } else if (isTemporary(status) && term === this.#term) this.#searchAt = performance.now() + RETRY_MS;
      if (member !== this.#member) member.closeDirect();
    };
    this.#isSearching = true;
    this.#searchAt = Number.POSITIVE_INFINITY;
    await check(current);
    const others = all.filter((member) => member !== current).slice(0, SEARCHED_MEMBERS_MAX);
    if (this.#member === undefined) await Promise.all(others.map(check));
    this.#isSearching = false;
  }
}

function isTemporary({ isRefused, isUnsupported, reason }: EtcdFailure): boolean {
  return !(isRefused || isUnsupported) || OLD_TOKEN.test(reason);
}

function fetchStatus(
  member: EtcdMember,
  connection: 'brief' | 'direct',
  token: string | undefined,
): Promise<CallResult<typeof STATUS>> {
  return new Promise<CallResult<typeof STATUS>>((resolve) => {
    callEtcd(member[connection], STATUS, {}, { deadline: Date.now() + STATUS_TIMEOUT_MS, token }, resolve);
  }).catch(() => ({ kind: 'failed', reason: 'the endpoint is closed', isRefused: false }));
}
