/**
 * Tests that the programs in the manual and in examples/ of the oldest peer compile against this build's tarball and produce the
 * same output.
 */
import { it } from 'node:test';
import { budget } from '../budget.ts';
import { skipWithoutNamespaces } from '../e2e/support/network-namespaces.ts';
import type { Cell } from '../examples/cells.ts';
import { readPrograms, runProgram } from '../examples/example-programs.ts';
import { createExampleProject } from '../examples/example-project.ts';
import { tempDir } from '../support/temp-dir.ts';
import { ROOT } from '../tools/source-tree.ts';
import { OLDEST_PEER, releasedBuildOrSkip } from './released-build.ts';

it(`runs the programs that ${OLDEST_PEER} documented`, { skip: skipWithoutNamespaces() }, async (t) => {
  const released = releasedBuildOrSkip(t, OLDEST_PEER);
  if (released === undefined) return;
  const project = tempDir('released-examples');
  const programs = readPrograms(released.root);
  createExampleProject(project, released.root, programs);
  // Unchanged programs are already covered by test/examples/.
  const current = new Set(budget({ full: readPrograms(ROOT), long: [] }).map(({ text }) => text));
  for (const program of programs.filter(({ text }) => !current.has(text))) {
    const placement =
      program.isSelfContained === true || program.text.includes('new FunkNode(') ? 'embedded' : 'remote';
    const cell: Cell = { node: process.versions.node, security: 'plain', placement };
    await t.test(program.name, () => runProgram(project, cell, program));
  }
});
