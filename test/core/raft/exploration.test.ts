/**
 * Explores small scopes of the Raft core (see exploration.ts), and verifies that the exploration detects planted bugs.
 */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { present } from '../../../src/base/assert.ts';
import type * as RaftModule from '../../../src/core/raft/raft.ts';
import { budget } from '../../budget.ts';
import { PLANTED_BUGS } from '../../sim/planted/planted-bugs.ts';
import { breakRule, type Change, copyBuilt, planted, removePlanted } from '../../sim/planted/planting.ts';
import { explore, IMMEDIATE_COMMIT_NOTICES, openFields, type Scope, Violation } from './exploration.ts';

const NOTHING: Scope = {
  timeouts: 1,
  heartbeats: 0,
  proposals: 0,
  crashes: 0,
  hasSlowDisks: false,
  statesMax: budget({ full: 40_000, long: 12_000_000 }),
};

/**
 * The planted bugs that two elections, or one election and a command, can expose, with the scope that each requires.
 */
const DETECTABLE_BUGS: readonly (readonly [string, Partial<Scope>])[] = [
  ['P-1: a vote is granted before it is durable', {}],
  ['P-1: a message is sent before the state that it promises is durable', {}],
  ['P-25: a leader counts its own entries before they are durable', { hasSlowDisks: true }],
  ['a node votes twice in one term', { timeouts: 2 }],
];

describe('the Raft core in small scopes', () => {
  after(removePlanted);

  const scopes: readonly (readonly [string, Partial<Scope>, 'to its end' | 'as far as it goes'])[] = [
    ['one election, one crash, slow disks', { crashes: 1, hasSlowDisks: true, statesMax: 200_000 }, 'to its end'],
    ['one election and one command', { proposals: 1, statesMax: 200_000 }, 'to its end'],
    ['two elections and one command', { timeouts: 2, proposals: 1 }, 'as far as it goes'],
    ['two elections, one crash, slow disks', { timeouts: 2, crashes: 1, hasSlowDisks: true }, 'as far as it goes'],
  ];
  for (const [name, scope, how] of scopes) {
    it(`maintains its invariants in every interleaving of ${name}, explored ${how}`, async (t) => {
      const explored = explore({ ...NOTHING, ...scope }, await opened());
      const { states, lives, depth, isExhausted, led, committed } = explored;
      t.diagnostic(
        `${states} states, ${led} with a leader, ${committed} with a command committed; ${lives} states of a node; ${depth} steps deep`,
      );
      if (how === 'to its end') assert.ok(isExhausted);
      assert.ok(led > 0 && states > 10_000);
      if (scope.proposals !== undefined) assert.ok(committed > 0);
    });
  }

  for (const [name, scope] of DETECTABLE_BUGS) {
    it(`exposes the planted bug ${name}`, async (t) => {
      const bug = present(
        PLANTED_BUGS.find((one) => one.name === name),
        name,
      );
      const raft = await opened(bug);
      assert.throws(
        () => explore({ ...NOTHING, ...scope }, raft),
        (error: Error) => {
          t.diagnostic(error.message.split('\n')[0] ?? '');
          return error instanceof Violation;
        },
      );
    });
  }
});

/** Loads a copy of the core whose private fields are readable, optionally with a planted bug. */
async function opened(bug?: Change): Promise<typeof RaftModule.Raft> {
  const folder = copyBuilt(['src']);
  breakRule(folder, IMMEDIATE_COMMIT_NOTICES);
  if (bug !== undefined) breakRule(folder, bug);
  for (const part of ['core/raft', 'base'])
    for (const file of readdirSync(join(folder, 'src', part))) {
      const path = join(folder, 'src', part, file);
      if (file.endsWith('.js')) writeFileSync(path, openFields(readFileSync(path, 'utf8')));
    }
  return (await planted<typeof RaftModule>(folder, 'src/core/raft/raft.js')).Raft;
}
