/** Tests machines whose default route is on another network than the addresses in `--join`, as in many clouds. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { SpawnedProcess } from '../../support/spawned-process.ts';
import { BUILD, Lan, logs, pressCtrlC } from '../support/lan.ts';
import { addOtherNetwork, addressOf, skipWithoutNamespaces } from '../support/network-namespaces.ts';

const MACHINES = [1, 2, 3];

it('a waiting node advises the --interface that forms the cluster', { skip: skipWithoutNamespaces() }, async () => {
  await using lan = new Lan(MACHINES.length);
  const options = ['--join', MACHINES.map(addressOf).join(), '--bootstrap-expect', '3', '--log-format', 'text'];
  const start = (at: number, ...more: string[]): SpawnedProcess => lan.spawn(at, [BUILD.funknode, ...options, ...more]);
  for (const at of MACHINES) addOtherNetwork(lan.namespaces.prefix, at);
  const restarts = MACHINES.map(async (at) => {
    const node = start(at);
    const [, advised = ''] = await lan.expect(
      at,
      'status',
      /listens on 10\.92\.0\.\d: restart it with --interface (\S+)/,
    );
    await logs(node, /restart it with --interface/);
    assert.equal(advised, addressOf(at));
    await pressCtrlC(node);
    return start(at, '--interface', advised);
  });
  const nodes = await Promise.all(restarts);
  await lan.expect(1, 'check --loop-delay 1m:1m', /^FUNKNODE OK .*1 of 3 voters can fail/);
  for (const { output } of nodes) assert.doesNotMatch(output, /restart it with/);
});
