/** Planted bugs in the standalone etcd backend. */
import type { PlantedBug } from './planted-bugs.ts';

const HARMED = { hasEtcd: true, voters: 4, clients: 3 } as const;

export const ETCD_BUGS: readonly PlantedBug[] = [
  {
    name: "C-22: the leadership key's lease starts when the response arrives",
    by: 'story',
    play: 'etcd: C-22: late responses',
    file: 'src/core/etcd-backend/leader-election.js',
    rule: 'const until = sentAt + ',
    broken: 'const until = now + ',
    foundBy: /I-33|SO-1/,
    seeds: 5,
  },
  {
    name: 'C-22: a leader that cannot reach etcd keeps leading',
    by: 'node',
    file: 'src/core/etcd-backend/leader-election.js',
    rule: 'return this.#until;',
    broken: 'return this.#until + 2_000;',
    overrides: HARMED,
    foundBy: /I-33|SO-1/,
    seeds: 40,
  },
  {
    name: "C-22: a leader's writes are not guarded",
    by: 'node',
    file: 'src/core/etcd-backend/log-writer.js',
    rule: 'after === undefined ? guards : [...guards, after]',
    broken: '[]',
    overrides: { ...HARMED, faults: ['midTurnPause', 'pause'], faultEveryMs: 500 },
    foundBy: /I-5/,
    seeds: 60,
  },
  {
    name: 'C-22: delayed writes of entries shorten the log',
    by: 'node',
    file: 'src/core/etcd-backend/log-writer.js',
    rule: 'after === undefined ? guards : [...guards, after]',
    broken: 'guards',
    overrides: HARMED,
    foundBy: /I-5/,
    seeds: 20,
  },
  {
    name: 'a read does not fetch the end of the log',
    by: 'node',
    file: 'src/core/etcd-backend/etcd-backend.js',
    rule: 'const index = end === undefined ? undefined : indexIn(end);',
    broken: 'const index = end === undefined ? undefined : this.#commitIndex;',
    overrides: HARMED,
    foundBy: /LOG|MONOTONIC/,
    seeds: 60,
  },
  {
    name: 'a watch that fails silently is not detected',
    by: 'node',
    file: 'src/core/etcd-backend/log-tail.js',
    rule: 'this.#lacks(this.#polled)',
    broken: 'this.#lacks(undefined)',
    overrides: HARMED,
    foundBy: /not within/,
    seeds: 80,
  },
];
