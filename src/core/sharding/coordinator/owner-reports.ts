/** What the owners have reported about their releases. The leader's own process reports directly, without a message. */
import type { LogIndex } from '../../../model/ids.ts';
import type { Grants, HolderReport } from '../leases/grants.ts';
import type { OwnerPair, OwnershipRules } from '../rules.ts';
import type { LoserFacts, ReleaseState } from './losers.ts';

/** The leader's own process, in its role as a shard owner. */
export interface LocalOwner {
  readonly pair: OwnerPair;
  report(): HolderReport;
}

export class OwnerReports implements LoserFacts {
  readonly #rules: OwnershipRules;
  readonly #grants: Grants;
  readonly #own: LocalOwner;

  constructor(rules: OwnershipRules, grants: Grants, own: LocalOwner) {
    this.#rules = rules;
    this.#grants = grants;
    this.#own = own;
  }

  of(owner: OwnerPair): HolderReport | undefined {
    return this.#isOwn(owner) ? this.#own.report() : this.#grants.reportOf(owner);
  }

  /** Returns true if the owner's application is slow. Another proposal would only restart a state transfer (O-41). */
  isReleasing(owner: OwnerPair): boolean {
    const report = this.of(owner);
    return report?.isReleasing === true && report.isResending !== true;
  }

  /** Returns true if the owner gets the log through a voter, and may therefore receive a proposal late (O-20). */
  isNonVoter(owner: OwnerPair): boolean {
    return !this.#isOwn(owner) && !this.#grants.isVoter(owner.node);
  }

  stateOf(loser: OwnerPair, version: LogIndex, now: number): ReleaseState {
    const { releasedVersion = 0 as LogIndex, isReleasing } = this.of(loser) ?? {};
    if (this.#rules.isAcknowledged(releasedVersion, version)) return 'released';
    if (!this.#isOwn(loser) && this.#grants.isGone(loser, now)) return 'released';
    return isReleasing === true ? 'slow' : 'waiting';
  }

  goneAfter(loser: OwnerPair, now: number): number {
    return this.#grants.goneAfter(loser, now);
  }

  edition(): number {
    const { releasedVersion, isReleasing } = this.#own.report();
    return 2 * (this.#grants.releaseReports + releasedVersion) + Number(isReleasing);
  }

  #isOwn({ node, boot }: OwnerPair): boolean {
    return node === this.#own.pair.node && boot === this.#own.pair.boot;
  }
}
