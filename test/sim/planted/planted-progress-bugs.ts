/** The planted bugs that stop or slow a cluster only while faults remain, which progress.ts must detect. */
import type { PlantedBug } from './planted-bugs.ts';

const PROGRESS = { by: 'node', overrides: { checksProgress: true } } as const;

export const PROGRESS_BUGS: readonly PlantedBug[] = [
  {
    ...PROGRESS,
    name: '4.8: an election does not wait for votes that are being synced',
    file: 'src/core/raft/state.js',
    rule: 'this.timer.voteUnsyncedSince ??= this.clock.healthyMs;',
    broken: '',
    foundBy: /there is no leader|no write succeeds/,
    seeds: 100,
  },
  {
    ...PROGRESS,
    name: '9.3: a learner that has caught up once is considered ready for ever',
    file: 'src/core/cluster/voters/autopilot.js',
    rule: 'replica.raft?.isCaughtUp?.(member) === true',
    broken: '(this.once ??= new Set()).has(member) || (replica.raft?.isCaughtUp?.(member) && !!this.once.add(member))',
    foundBy: /a healthy spare takes over/,
    seeds: 100,
  },
  {
    ...PROGRESS,
    name: 'section 12: one node can slow the timing by any number of steps',
    file: 'src/core/cluster/timing/adaptation.js',
    rule: 'observed.onlyAffectedNode === undefined',
    broken: 'true',
    foundBy: /one flapping link raised the lease/,
    seeds: 100,
  },
];
