/** Proposes log entries on the leader, and reports each outcome once this node has applied the entry. */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { LogIndex, RequestId } from '../../../model/ids.ts';
import { type Command, encodeCommand } from '../../../wire/command/command.ts';
import type { RaftOutcome } from '../../raft/messages.ts';
import type { BaseContext } from '../base-context.ts';
import { type Done, toFailedOutcome } from '../effects.ts';
import type { ClusterEffect, ClusterOutcome } from '../messages.ts';
import type { Replica } from './replica.ts';

interface Proposal {
  readonly done: Done;
  readonly outcomeAt: (index: LogIndex) => ClusterOutcome;
  /** The entry's index, once it is committed. */
  index: LogIndex | undefined;
}

export interface ProposalsContext extends Pick<BaseContext, 'nextRequestId'> {
  readonly ownMember: {
    readonly replica: Pick<Replica, 'state' | 'step'>;
  };
}

export class Proposals {
  readonly #context: ProposalsContext;
  readonly #pending: Map<RequestId, Proposal> = new Map();

  constructor(context: ProposalsContext) {
    this.#context = context;
  }

  /**
   * Proposes an entry. `done` may be called before this method returns. If the entry is applied, it receives the result
   * of `outcomeAt`, which by default reports success.
   */
  submit(
    command: Command,
    done: Done,
    now: MonotonicMs,
    effects: ClusterEffect[],
    outcomeAt: Proposal['outcomeAt'] = () => ({ kind: 'done', count: 1 }),
  ): void {
    const requestId = this.#context.nextRequestId();
    this.#pending.set(requestId, { done, outcomeAt, index: undefined });
    const items = [encodeCommand(command)];
    this.#context.ownMember.replica.step({ kind: 'propose', requestId, items }, now, effects);
  }

  /** Returns true if the reply belongs to one of these proposals. */
  onRaftReply(requestId: RequestId, outcome: RaftOutcome, now: MonotonicMs, effects: ClusterEffect[]): boolean {
    const proposal = this.#pending.get(requestId);
    if (proposal === undefined) return false;
    if (outcome.kind === 'committed') {
      proposal.index = outcome.indexes[0];
      this.onApplied(now, effects);
    } else {
      this.#pending.delete(requestId);
      proposal.done(toFailedOutcome(outcome), now, effects);
    }
    return true;
  }

  /** Called when the applied index has advanced. */
  onApplied(now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#pending.size === 0) return;
    const { appliedIndex } = this.#context.ownMember.replica.state;
    for (const [requestId, { done, outcomeAt, index }] of this.#pending) {
      if (index === undefined || index > appliedIndex) continue;
      this.#pending.delete(requestId);
      done(outcomeAt(index), now, effects);
    }
  }
}
