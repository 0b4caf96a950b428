/**
 * Reaps failed and departed members after a timeout, and tries to reconnect to failed members until then (serf-wire.md
 * 14.6).
 */
import { unreachable } from '../../base/assert.ts';
import { DeadlineHeap } from '../../base/deadline-heap.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import type { Random } from '../../base/random.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { SerfConfig } from './config.ts';
import type { LeaveStages } from './leave-stages.ts';
import type { MemberRecords } from './member-records.ts';

interface FormerMembersDependencies {
  readonly config: SerfConfig;
  readonly memberRecords: MemberRecords;
  readonly random: Random;
  readonly leaveStage: () => LeaveStages['stage'];
  readonly dial: (address: Endpoint, now: MonotonicMs) => void;
}

export class FormerMembers {
  readonly #dependencies: FormerMembersDependencies;
  readonly #deadlines: DeadlineHeap<'reap' | 'reconnect'> = new DeadlineHeap();

  constructor(deps: FormerMembersDependencies) {
    this.#dependencies = deps;
  }

  start(now: MonotonicMs): void {
    this.#deadlines.set('reap', now + this.#dependencies.config.reapIntervalMs);
    this.#deadlines.set('reconnect', now + this.#dependencies.config.reconnectIntervalMs);
  }

  nextDeadline(): MonotonicMs {
    return this.#deadlines.next();
  }

  tick(now: MonotonicMs): void {
    const { config, memberRecords, random, leaveStage, dial } = this.#dependencies;
    for (let due = this.#deadlines.popDue(now); due !== undefined; due = this.#deadlines.popDue(now)) {
      // A node that has left does not reap members or reconnect to them.
      if (leaveStage() === 'gone') continue;
      switch (due) {
        case 'reap':
          memberRecords.reap(now);
          this.#deadlines.set('reap', now + config.reapIntervalMs);
          break;
        case 'reconnect': {
          const address = leaveStage() === 'staying' ? memberRecords.pickFailedAddress(random) : undefined;
          if (address !== undefined) dial(address, now);
          this.#deadlines.set('reconnect', now + config.reconnectIntervalMs);
          break;
        }
        default:
          unreachable(due);
      }
    }
  }
}
