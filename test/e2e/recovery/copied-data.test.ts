/**
 * Tests a copied data directory, such as one on a cloned disk. One of the two nodes serves, and the other exits and
 * reports the address of the first.
 */
import assert from 'node:assert/strict';
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { freshClusterName, type NodeProcess, Scratch } from '../support/node-process.ts';

const VERDICT = /another process uses the name n1 at 127\.0\.0\.1:\d+, and .*: one of the two was started from a copy/;

function hasServed(node: NodeProcess): boolean {
  return node.lines.some(({ event, fields }) => event === 'stateChanged' && fields['to'] === 'Operational');
}

describe('a copied data directory', { timeout: 240_000 }, () => {
  it('does not produce a second node with the same ID, whether the two start together or one after the other', async (t) => {
    await using scratch = new Scratch();
    const cluster = freshClusterName();
    const copy = join(scratch.directory, 'copy');
    const first = scratch.start({ id: 'n1', cluster });
    await first.waitForState('Operational');
    first.signal('SIGKILL');
    await first.ended;
    cpSync(join(scratch.directory, 'n1'), copy, { recursive: true });

    const pair = [scratch.start({ id: 'n1', cluster }), scratch.start({ id: 'n1', cluster, dataDir: copy })];
    const lost = await Promise.race(pair.map(async (node) => node.ended.then(() => node)));
    const [stayed] = pair.filter((node) => node !== lost) as [NodeProcess];
    await stayed.waitForState('Operational');
    assert.deepEqual(await lost.ended, { code: 78, signal: null }, lost.output);
    assert.match(lost.output, VERDICT);
    assert.equal(hasServed(lost), false, 'it has never served');

    const again = scratch.start({
      id: 'n1',
      cluster,
      dataDir: lost === pair[0] ? join(scratch.directory, 'n1') : copy,
    });
    const startedAt = performance.now();
    assert.deepEqual(await again.ended, { code: 78, signal: null }, again.output);
    t.diagnostic(`the second one went after ${Math.round(performance.now() - startedAt)} ms`);
    assert.match(again.output, VERDICT);
    assert.deepEqual([hasServed(again), stayed.isRunning], [false, true]);
  });
});
