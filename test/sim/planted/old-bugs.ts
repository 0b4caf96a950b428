/**
 * Fixed bugs that seeds originally found, planted again. The schedules in test/scenarios/cluster/ must detect them as
 * the seeds did.
 */
import type { Change } from './planting.ts';

interface OldBug extends Change {
  /** A description of the bug. */
  readonly name: string;
  readonly foundBy: RegExp;
}

export const OLD_BUGS: readonly OldBug[] = [
  {
    name: 'seed 296: a node that an operator adds blocks the promotion of learners when the learner limit is reached',
    file: 'src/core/cluster/voters/autopilot-plan.js',
    rule: 'if (!isLearner && learners.length < LEARNERS_MAX)',
    broken: 'if (!isLearner)',
    foundBy: /^readmissions: /,
  },
  {
    name: 'seed 100198: adding a removed voter does not cancel its removal',
    file: 'src/core/cluster/voters/autopilot.js',
    rule: 'if (isVoter && !(peer !== undefined && replica.state.isExcluded(peer.member))) {',
    broken: 'if (isVoter) {',
    foundBy: /^all again: .* is Joining/,
  },
];
