/** Planted gossip bugs that the gossip simulator must detect. */
import type { PlantedBug } from './planted-bugs.ts';

export const GOSSIP_BUGS: readonly PlantedBug[] = [
  {
    name: 'G-2: an alive message with the same incarnation is accepted',
    by: 'gossip',
    file: 'src/core/swim/claim.js',
    rule: 'return claim.incarnation > held.incarnation;',
    broken: 'return claim.incarnation >= held.incarnation;',
    foundBy: /refutation|incarnation|joined in the meantime/,
    seeds: 20,
  },
  {
    name: 'G-4: nobody refutes',
    by: 'gossip',
    file: 'src/core/swim/member-updates.js',
    rule: 'this.#incarnation = Math.max(this.#incarnation, accusedIncarnation) + 1;',
    broken: 'if (accusedIncarnation >= 0) return;',
    foundBy: /./,
    seeds: 20,
  },
  {
    name: 'G-5: confirmations do not shorten a suspicion',
    by: 'gossip',
    file: 'src/core/swim/suspicion.js',
    rule: 'return this.#startedAt + suspicionTimeoutMs(this.#span, this.#confirmations);',
    broken: 'return this.#startedAt + suspicionTimeoutMs(this.#span, 0);',
    foundBy: /G-5: not all nodes detected/,
    seeds: 20,
  },
  {
    name: 'a dead member is forgotten immediately',
    by: 'gossip',
    file: 'src/core/swim/member-updates.js',
    rule: 'now - row.changedAt > config.gossipToTheDeadMs',
    broken: 'now > row.changedAt',
    foundBy: /G-5/,
    seeds: 20,
  },
];
