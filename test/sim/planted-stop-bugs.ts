/** Planted bugs that make a graceful stop less safe than a crash (I-35). */
import type { PlantedBug } from './planted-bugs.ts';

const STOP_PLAN = 'src/core/cluster/voters/stop-plan.js';

export const STOP_BUGS: readonly PlantedBug[] = [
  {
    name: 'I-35: a stopping voter loses its vote although the others keep a quorum',
    by: 'node',
    overrides: { faults: ['leave'], voters: 3, votersWanted: 3, votersMin: 0, hasEtcd: false },
    file: STOP_PLAN,
    rule: 'if (keepsQuorum || voters.length <= input.votersMin)',
    broken: 'if (keepsQuorum) return { kind: "change", change: { kind: "remove", member: waiting[0] } }; if (false)',
    foundBy: /I-35: .* keep running/,
    seeds: 20,
  },
  {
    name: 'I-35: a stop shrinks a declared cluster below its minimum',
    by: 'node',
    overrides: { faults: ['leave'], voters: 3, votersWanted: 3, votersMin: 3, hasEtcd: false },
    file: 'src/core/cluster/voters/cluster-size.js',
    rule: "return Math.max(this.#records().read('min-voters'), this.#highestDeclared());",
    broken: 'return 0;',
    foundBy: /I-35: .* are declared/,
    seeds: 20,
  },
  {
    name: 'I-35: an even number of voters is reduced to an odd one below the declared minimum',
    by: 'story',
    play: 'a declared cluster of 3 keeps two voters',
    file: 'src/core/cluster/voters/autopilot-plan.js',
    rule: 'return input.configuration.voters.length > input.votersMin;',
    broken: 'return true;',
    foundBy: /I-35: .* are declared/,
    seeds: 3,
  },
  {
    name: 'I-35: a slow voter is treated as stopped',
    by: 'story',
    play: 'an undeclared cluster of 3 does not shrink because a voter is slow',
    file: STOP_PLAN,
    rule: "input.presence(voter) === 'stopped'",
    broken: "input.presence(voter) !== 'running'",
    foundBy: /I-35|all three still vote/,
    seeds: 3,
  },
  {
    name: '9.6: an undeclared cluster never shrinks',
    by: 'story',
    play: 'an undeclared cluster of 3 survives two nodes',
    file: STOP_PLAN,
    rule: 'Math.max(1, input.votersMin)',
    broken: '3',
    foundBy: /the last one: not within/,
    seeds: 3,
  },
];
