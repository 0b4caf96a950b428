/**
 * Tests applications that write to the shards that they own, in real processes on a faulty network. A shard must never
 * have two owners at the same time, and no stale write may be accepted.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { budget } from '../../budget.ts';
import { runProgram, skipWithout } from '../../peers/peer.ts';
import { Namespaces, skipWithoutNamespaces } from '../support/network-namespaces.ts';
import type { RegisterFigures } from '../support/writer-register.ts';

const PROGRAM = fileURLToPath(new URL('../programs/writers-under-faults.js', import.meta.url));
const FAULT_DURATION_MS = budget({ full: 9_000, long: 600_000 });
const PAUSE_MS_MAX = budget({ full: 4_000, long: 60_000 });

describe('exclusive writers', { skip: skipWithoutNamespaces() || skipWithout('nft') }, () => {
  it('never own a shard at the same time, despite kills, pauses, wall clock steps, and flapping or one-way partitions', async (t) => {
    using namespaces = new Namespaces(4);
    const inside = ['netns', 'exec', namespaces.middle, process.execPath, '--enable-source-maps', PROGRAM];
    const args = [namespaces.prefix, String(FAULT_DURATION_MS), String(PAUSE_MS_MAX)];
    const figures = JSON.parse(
      await runProgram('ip', [...inside, ...args], FAULT_DURATION_MS + 240_000),
    ) as RegisterFigures;
    t.diagnostic(JSON.stringify(figures));
    assert.ok(figures.accepted > 500 && figures.ownerships > 10);
  });
});
