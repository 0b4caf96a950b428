/**
 * Tests etcd clients against three nodes that are killed, paused, partitioned and given a full disk in turn. The
 * clients must see one consistent store, and at most one contender for a lock may work at a time.
 */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { budget } from '../../budget.ts';
import { runProgram } from '../../peers/peer.ts';
import { Namespaces, skipWithoutNamespaces } from '../support/network-namespaces.ts';
import { E2E_TIMEOUT_MS } from '../support/node-process.ts';
import { skipWithoutMounts } from '../support/small-disk.ts';

const PROGRAM: string = fileURLToPath(new URL('../programs/etcd-under-faults.js', import.meta.url));
const FAULTS_MS: number = budget({ full: 5_000, long: 600_000 });
const skip = skipWithoutNamespaces() || skipWithoutMounts();

it('etcd clients see one consistent store while nodes are killed, paused and partitioned, and a disk is full', {
  skip,
}, async (t) => {
  using namespaces = new Namespaces(3);
  const inside = ['netns', 'exec', namespaces.middle, process.execPath, '--enable-source-maps', PROGRAM];
  const text = await runProgram('ip', [...inside, namespaces.prefix, `${FAULTS_MS}`], FAULTS_MS + 4 * E2E_TIMEOUT_MS);
  t.diagnostic(text);
  const { acknowledgedWrites, kill, pause, split, fill } = JSON.parse(text) as Record<string, number>;
  assert(Number(acknowledgedWrites) > 20, text);
  for (const harm of [kill, pause, split, fill]) assert(Number(harm) > 0, text);
});
