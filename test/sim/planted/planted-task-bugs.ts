/** Planted bugs in the switch from the shards of 0.10.0 to carriers, and in the placement of tasks. */
import type { PlantedBug } from './planted-bugs.ts';

const UPGRADE = { hasTasks: true, shards: 256, raisesTokens: false, voters: 3, faults: ['pause', 'leave'] } as const;
const common = { by: 'node', overrides: { ...UPGRADE, isCreationDisturbed: false }, seeds: 20 } as const;

export const TASK_BUGS: readonly PlantedBug[] = [
  {
    ...common,
    name: 'O-44: the first task table is an ordinary map',
    file: 'src/core/sharding/resizing.js',
    rule: ' || rebindsTasks(before.taskTable, after.taskTable)',
    broken: '',
    foundBy: /TASKS/,
  },
  {
    ...common,
    name: 'O-44: the switch to carriers does not wait for the owners',
    overrides: { ...common.overrides, releaseMsMax: 2_500 },
    seeds: 200,
    file: 'src/core/sharding/coordinator/losers.js',
    rule: 'const losesAll = restartsAllShards(active, next);',
    broken: 'const losesAll = false;',
    foundBy: /TASKS: .* runs twice/,
  },
  {
    ...common,
    name: 'O-44: the switch to carriers keeps the epochs',
    file: 'src/core/sharding/coordinator/coordinator.js',
    rule: '{ renewsEpochs: true }',
    broken: '{}',
    foundBy: /TASKS/,
  },
  {
    ...common,
    name: "PL-16: a process's count is ignored",
    file: 'src/core/sharding/placement/task-groups.js',
    rule: '>= count',
    broken: '>= 0',
    foundBy: /runs nowhere/,
  },
  {
    ...common,
    name: 'PL-16: the totals are not balanced',
    file: 'src/core/sharding/placement/task-placement.js',
    rule: 'const countsInTotal = isNumbered && !isFailing;',
    broken: 'const countsInTotal = false;',
    foundBy: /are spread as/,
  },
];
