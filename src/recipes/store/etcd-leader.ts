/**
 * Finds the leader among a client's endpoints, so that a follower does not have to forward its writes. The result is
 * only a hint, because every endpoint accepts writes.
 */
import type { EtcdMember, EtcdMembers } from '../../io/etcd-client/etcd-members.ts';
import { type CallResult, callEtcd } from '../../io/etcd-client/etcd-rpc.ts';

const STATUS = '/etcdserverpb.Maintenance/Status';
const STATUS_TIMEOUT_MS = 2_000;
/** For a client with fewer writes in a term, the search would cost more than it saves. */
const WRITES_BEFORE_SEARCH = 8;
const SEARCHED_MEMBERS_MAX = 9;
/** The delay before another search in the same term, if an endpoint has failed. */
const RETRY_MS = 15_000;

export class EtcdLeader {
  #member: EtcdMember | undefined;
  #term = 0;
  #writes = 0;
  #searchAt = 0;
  #isSearching = false;

  /** Returns the leader, if it is known and still listed. */
  among({ all }: EtcdMembers): EtcdMember | undefined {
    if (this.#member !== undefined && !all.includes(this.#member)) this.forget(this.#member);
    return this.#member;
  }

  /** Stops using a leader that has failed or is slow. Returns false if it was no longer in use. */
  forget(member: EtcdMember): boolean {
    if (member !== this.#member) return false;
    this.#member = undefined;
    this.#searchAt = performance.now() + RETRY_MS;
    return true;
  }

  /** Takes the Raft term from the response to a write, and starts a search if one is due. */
  onWritten(term: number, members: EtcdMembers, token: string | undefined): void {
    if (term !== this.#term) {
      this.#term = term;
      this.#member = undefined;
      this.#writes = 0;
      this.#searchAt = 0;
    }
    if (++this.#writes < WRITES_BEFORE_SEARCH || this.#isSearching || members.all.length === 1) return;
    if (this.#member === undefined && performance.now() >= this.#searchAt) void this.#search(members, token);
  }

  async #search(members: EtcdMembers, token: string | undefined): Promise<void> {
    const term = this.#term;
    this.#isSearching = true;
    this.#searchAt = Number.POSITIVE_INFINITY;
    for (const member of [...new Set([members.current, ...members.all])].slice(0, SEARCHED_MEMBERS_MAX)) {
      const status = members.checkCluster(member, await askStatus(member, token));
      if (term !== this.#term) break;
      if (status.kind === 'failed') {
        if (!status.isRefused && !status.isUnsupported) this.#searchAt = performance.now() + RETRY_MS;
      } else if (status.response.leader === status.response.header?.memberId && status.response.raftTerm >= term) {
        this.#member = member;
        break;
      }
    }
    this.#isSearching = false;
  }
}

/** Uses a connection of its own, so that no connection or attempt to connect outlasts the search. */
async function askStatus(member: EtcdMember, token: string | undefined): Promise<CallResult<typeof STATUS>> {
  try {
    return await new Promise((resolve) => {
      callEtcd(member.temporary, STATUS, {}, { deadline: Date.now() + STATUS_TIMEOUT_MS, token }, resolve);
    });
  } catch {
    return { kind: 'failed', reason: 'the endpoint is closed', isRefused: false };
  } finally {
    member.closeTemporary();
  }
}
