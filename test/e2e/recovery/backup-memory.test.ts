/** Tests that a restart, a backup and a recovery do not need memory for further copies of the store. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, it } from 'node:test';
import { inspectDirectory, verifyBackup } from '../../../src/offline.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { BUILD, Lan, pressCtrlC } from '../support/lan.ts';
import { skipWithoutNamespaces } from '../support/network-namespaces.ts';

const STORE_MIB = 128;
const DATA = '.local/state/funknode/clusterfunk/1';
const FILL = `const kv = await (await import(process.argv[1])).connectKv(['127.0.0.1:7948']);
  for (let i = 0; i < ${STORE_MIB * 2}; i++) await kv.put('key/' + i, Buffer.alloc(512 * 1024, i));
  process.exit(0);`;
const CHOOSE = `import(process.argv[2]).then((slots) => slots.chooseSlot('.local/state', 'clusterfunk')).then(() => process.exit(0));`;
/** `process.resourceUsage` would include the memory of the parent at the time of the fork. */
const PRINT_PEAK = `process.on('exit', () => console.log(require('node:fs').readFileSync('/proc/self/status', 'latin1')));`;

function peakMiB(status: string): number {
  return Math.round(Number(/VmHWM:\s+(\d+)/.exec(status)?.[1]) / 1024);
}

describe('a large store', { skip: skipWithoutNamespaces() }, () => {
  it('is loaded at most once by a restart and by each backup and recovery command', async (t) => {
    await using lan = new Lan(1);
    const preload = join(tempDir('peak'), 'peak.cjs');
    writeFileSync(preload, PRINT_PEAK);
    const peakOf = async (program: string, command: string): Promise<number> => {
      const run = lan.spawn(1, ['--require', preload, program, ...command.split(' ')]);
      assert.equal(await run.exitCode(180_000), 0, run.output);
      return peakMiB(run.output);
    };
    const isBelow = (what: string, peak: number, base: number, copies: number): Promise<void> =>
      t.test(`${what}: ${peak} MiB, compared with ${base}`, () => assert.ok(peak < base + copies * STORE_MIB));

    const first = await lan.serve(1);
    const fill = lan.spawn(1, ['--input-type=module', '-e', FILL, join(BUILD.root, 'dist/src/client.js')]);
    assert.equal(await fill.exitCode(180_000), 0, fill.output);
    const idle = await peakOf(BUILD.funkctl, 'status');
    await isBelow('funkctl backup', await peakOf(BUILD.funkctl, 'backup live'), idle, 1);
    await pressCtrlC(first);
    await isBelow('backup verify', await peakOf(BUILD.funknode, 'backup verify live'), idle, 2);

    // After a restore, the whole store is in the snapshot.
    await peakOf(BUILD.funknode, `recover rejoin ${DATA} --yes`);
    await isBelow('restore', await peakOf(BUILD.funknode, `restore live --replace --data-dir ${DATA}`), idle, 2);
    // In a whole node, the peak would depend on whether a garbage collection precedes the loading of the store.
    const choose = join(dirname(preload), 'choose.cjs');
    writeFileSync(choose, CHOOSE);
    const slots = join(BUILD.root, 'dist/src/io/storage/data-slots.js');
    await isBelow('choosing the directory at a restart', await peakOf(choose, slots), idle, 0.4);
    await isBelow('backup save', await peakOf(BUILD.funknode, `backup save ${DATA} stopped`), idle, 2);
    writeFileSync(join(lan.home(1), 'peers.json'), JSON.stringify([inspectDirectory(join(lan.home(1), DATA)).nodeId]));
    const force = `recover force-new-cluster ${DATA} --yes`;
    for (const command of [`recover inspect ${DATA}`, force, `${force} --peers peers.json --from live`])
      await isBelow(command, await peakOf(BUILD.funknode, command), idle, 2);
    const { image } = await verifyBackup(join(lan.home(1), 'stopped'));
    assert.ok(image.length > STORE_MIB * 1024 * 1024);
  });
});
