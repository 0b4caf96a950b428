/** Runs the loads of `bench/management.ts`, which fails if clients cost the cluster an election or a lease. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { it } from 'node:test';
import { readDescriptorLimit } from '../../src/io/descriptor-limit.ts';
import { SpawnedProcess } from '../support/spawned-process.ts';
import { ROOT } from '../tools/source-tree.ts';

const TIMEOUT_MS = 15 * 60_000;
const skip = process.getuid?.() === 0 && readDescriptorLimit() >= 8_192 ? false : 'needs root and 8,192 descriptors';

for (const variant of ['--host=program --security=none', '--host=embedded --security=tls'])
  it(`keeps its leader and leases with 1,000 callers, 2,000 handshakes and a fleet: ${variant}`, { skip }, async () => {
    const args = ['--parts=bursts,fleet', '--cases=Node/GetS|handshakes|killing|stopping', ...variant.split(' ')];
    const main = join(ROOT, 'dist/bench/management.js');
    await using bench = new SpawnedProcess(process.execPath, [main, ...args], { name: 'bench', detached: true });
    assert.equal(await bench.exitCode(TIMEOUT_MS), 0, bench.output);
  });
