/** Runs the loads of `bench/management.ts`, which fails if clients cost the cluster an election or a lease. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { it } from 'node:test';
import { readDescriptorLimit } from '../../../src/io/descriptor-limit.ts';
import { SpawnedProcess } from '../../support/spawned-process.ts';
import { ROOT } from '../../tools/source-tree.ts';

const TIMEOUT_MS = 15 * 60_000;
const skip = process.getuid?.() === 0 && readDescriptorLimit() >= 16_384 ? false : 'needs root and 16,384 descriptors';

const LOADS: Readonly<Record<string, readonly string[]>> = {
  '1,000 callers, 2,000 handshakes and a fleet': [
    '--parts=bursts,fleet --cases=Node/GetS|handshakes|killing|stopping --host=program --security=none',
    '--parts=bursts,fleet --cases=Node/GetS|handshakes|killing|stopping --host=embedded --security=tls',
  ],
  'full ports': ['--parts=bursts --cases=full --shards=65535 --seconds=1 --host=embedded --security=tls'],
  '5,000 watchers on one node': ['--parts=fleet --cases=killing.a.follower --watchers=5000 --readers=0'],
};

for (const [load, variants] of Object.entries(LOADS))
  for (const variant of variants)
    it(`keeps its leader and leases with ${load}: ${variant}`, { skip }, async () => {
      const args = [join(ROOT, 'dist/bench/management.js'), ...variant.split(' ')];
      await using bench = new SpawnedProcess(process.execPath, args, { name: 'bench', detached: true });
      assert.equal(await bench.exitCode(TIMEOUT_MS), 0, bench.output);
    });
