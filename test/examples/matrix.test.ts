/**
 * Runs the examples in the manual and in examples/ against the packed tarball. The gate uses one cell and only the
 * README's commands, and the soak uses five cells.
 *
 * `npm run test:examples` uses all cells. Its arguments narrow the selection, and can be `secured`, `plain`,
 * `embedded`, `remote`, a Node.js version, or part of an example's name.
 */
import assert from 'node:assert/strict';
import { before, describe, it } from 'node:test';
import { budget, IS_SOAK } from '../budget.ts';
import { skipWithoutNamespaces } from '../e2e/support/network-namespaces.ts';
import { skipWithout } from '../peers/peer.ts';
import { type Requirements, skipUnlessInstalled } from '../peers/third-party.ts';
import { tempDir } from '../support/temp-dir.ts';
import { ROOT } from '../tools/source-tree.ts';
import { appliesTo, CELLS, type Cell, GATE_CELL, isNamed, type Restriction, SOAK_CELLS } from './cells.ts';
import { readPrograms, runProgram } from './example-programs.ts';
import { createExampleProject } from './example-project.ts';
import { readBlocks } from './manual-blocks.ts';
import { checkYaml, runSession } from './run-session.ts';
import { SESSIONS } from './sessions.ts';

/** Examples spend much of their time waiting for elections and shutdowns. */
const CONCURRENCY = 2;

interface Example {
  readonly name: string;
  readonly only?: Restriction | undefined;
  readonly needs?: Requirements;
  run(cell: Cell): Promise<void>;
}

const words: readonly string[] = process.argv.slice(2).filter((word) => word !== '--all');
const cellWords: readonly string[] = words.filter((word) => CELLS.some((cell) => isNamed(cell, word)));
const nameParts: readonly string[] = words.filter((word) => !cellWords.includes(word));

const isComplete: boolean = IS_SOAK || process.argv.includes('--all');
const sessions: typeof SESSIONS = SESSIONS.filter(({ name }) => isComplete || name.includes('README'));

function selectCells(): readonly Cell[] {
  if (process.argv.includes('--all') || budget({ full: false, long: true }))
    return CELLS.filter((cell) => cellWords.every((word) => isNamed(cell, word)));
  return IS_SOAK ? SOAK_CELLS : [GATE_CELL];
}

const skip =
  skipWithoutNamespaces() ||
  ['etcdctl', 'serf', 'prometheus', 'promtool', 'curl', 'openssl'].map(skipWithout).find(Boolean);

describe('the examples, run against the tarball', { skip: skip ?? false }, () => {
  const project = tempDir('examples');
  const blocks = readBlocks(ROOT);
  const programs = readPrograms(ROOT);
  const all: readonly Example[] = [
    ...sessions.map((session) => ({ ...session, run: (cell: Cell) => runSession(project, cell, session, blocks) })),
    ...programs.map((program) => ({ ...program, run: (cell: Cell) => runProgram(project, cell, program) })),
    { name: 'YAML files', run: (cell) => checkYaml(project, cell, blocks) },
  ];
  const examples = all.filter(({ name }) => nameParts.length === 0 || nameParts.some((part) => name.includes(part)));
  const cells = selectCells();
  assert.ok(examples.length > 0 && cells.length > 0, `nothing matches ${words.join(' ')}`);

  before(() => createExampleProject(project, ROOT, programs));

  for (const cell of cells)
    describe(`${cell.node} ${cell.security} ${cell.placement}`, { concurrency: CONCURRENCY }, () => {
      for (const { name, only, needs, run } of examples)
        if (appliesTo(cell, only))
          it(name, { skip: needs !== undefined && skipUnlessInstalled(needs) }, () => run(cell));
    });
});
