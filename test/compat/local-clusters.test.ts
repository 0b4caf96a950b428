/**
 * Tests that one node of this build recovers a cluster from the default data directories of three killed nodes of a
 * released version.
 */
import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { describe, it } from 'node:test';
import { resolveNodeConfig } from '../../src/config/node-config.ts';
import { FunkNode } from '../../src/index.ts';
import { freshClusterName, E2E_TIMEOUT_MS } from '../e2e/support/node-process.ts';
import { SpawnedProcess } from '../support/spawned-process.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import { connectKvWithBuild } from './build.ts';
import { RELEASES, type Release, releasedBuildOrSkip } from './released-build.ts';

// The cases run one at a time, because building a release blocks this process and would make the others time out.
describe('three killed nodes on one machine', () => {
  for (const release of Object.keys(RELEASES) as Release[])
    it(`are recovered by one node if they ran version ${release}`, async (t) => {
      const released = releasedBuildOrSkip(t, release);
      if (released === undefined) return;
      const dataRoot = tempDir('local');
      const clusterName = freshClusterName();
      const args = ['--zeroconf', '--interface', '127.0.0.1', '--cluster-name', clusterName, '--log-format', 'json'];
      const env = { ...process.env, XDG_STATE_HOME: dataRoot };
      const old = [1, 2, 3].map(() => new SpawnedProcess(process.execPath, [released.funknode, ...args], { env }));
      const killAll = async (): Promise<void> => {
        for (const node of old) node.kill();
        await Promise.all(old.map(({ ended }) => ended));
      };
      t.after(async () => {
        await killAll();
        rmSync(dataRoot, { recursive: true, force: true });
      });
      for (const node of old)
        await until('three voters', () => /"voters \w+ \w+ \w+"/.test(node.output) || node.output, E2E_TIMEOUT_MS);
      const management = /"ep.clusterfunk.management":"([^"]+)"/.exec(old[0]?.output ?? '')?.[1] ?? '';
      const kv = await connectKvWithBuild(released, management);
      await kv.put('order', 'paid', { timeoutMs: E2E_TIMEOUT_MS });
      await kv.close();
      await killAll();

      await using node = new FunkNode({
        ...resolveNodeConfig({ clusterName, interface: '127.0.0.1', zeroconf: true }),
        dataRoot,
      });
      await node.start();
      await node.ready({ timeoutMs: E2E_TIMEOUT_MS });
      const voters = (): number => node.view().configuration.voters.length;
      await until('one voter', () => voters() === 1 || `${voters()} voters`, E2E_TIMEOUT_MS);
      assert.equal((await node.kv.get('order', { timeoutMs: E2E_TIMEOUT_MS }))?.text, 'paid');
    });
});
