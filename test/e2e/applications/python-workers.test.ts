/** Tests `examples/worker.py` beside three `funknode` programs, with Debian's gRPC packages. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { shardOfKey } from '../../../src/client.ts';
import { budget } from '../../budget.ts';
import { runProgram, skipWithout } from '../../peers/peer.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { ROOT } from '../../tools/source-tree.ts';
import { Namespaces, skipWithoutNamespaces } from '../support/network-namespaces.ts';

const PROGRAM = fileURLToPath(new URL('../programs/workers-under-faults.js', import.meta.url));
const ROUNDS = budget({ full: 2, long: 20 });

describe('the test vectors in other-languages.md', { skip: skipWithout('protoc') }, () => {
  it('match the hash functions of the package and of the Python worker', async () => {
    const guide = readFileSync(join(ROOT, 'docs/guides/other-languages.md'), 'utf8');
    const rows = [...guide.matchAll(/^\| (?:\(empty\)|`(.+)`) \| `(\w{8})` \| (\d+) \| `(\w{16})` \| (\d+) \|$/gmu)];
    assert.equal(rows.length, 5);
    const folder = tempDir('python');
    await runProgram('protoc', ['-I', join(ROOT, 'proto'), `--python_out=${folder}`, 'funk/v1/ownership.proto']);
    const script =
      'import sys; sys.path += sys.argv[1:3]; import worker; ' +
      'print(worker.shard_of(sys.argv[3], 2**32, "murmur3"), worker.shard_of(sys.argv[3], 2**64, "crc64"))';
    for (const [, key = '', murmur, murmurShard, crc, crcShard] of rows) {
      assert.deepEqual(
        ['murmur3', 'crc64'].map((shardHash) => shardOfKey({ shardCount: 10_000, shardHash }, key)),
        [Number(murmurShard), Number(crcShard)],
      );
      const printed = await runProgram('/usr/bin/python3', ['-B', '-c', script, folder, join(ROOT, 'examples'), key]);
      assert.deepEqual(printed.split(' ').map(BigInt), [BigInt(`0x${murmur}`), BigInt(`0x${crc}`)]);
    }
  });
});

describe('Python workers', { skip: skipWithoutNamespaces() || skipWithout('nft') || skipWithout('protoc') }, () => {
  for (const mode of ['plain', 'secured'])
    it(`never run jobs of one shard at the same time, whatever happens to them and their nodes (${mode})`, async (t) => {
      using namespaces = new Namespaces(3);
      const inside = ['netns', 'exec', namespaces.middle, process.execPath, '--enable-source-maps', PROGRAM];
      const printed = await runProgram('ip', [...inside, namespaces.prefix, String(ROUNDS), mode], ROUNDS * 300_000);
      t.diagnostic(printed.trim());
      assert.ok((JSON.parse(printed) as { readonly finished: number }).finished > 50 * ROUNDS);
    });
});
