/** Tests that Avahi resolves the two mDNS records of a real node, and drops them when the node leaves. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { runProgram, skipWithout } from '../../peers/peer.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { ROOT } from '../../tools/source-tree.ts';

const PROGRAM = fileURLToPath(new URL('../programs/node-beside-avahi.js', import.meta.url));
const NAMESPACE = join(ROOT, 'test/peers/programs/avahi-namespace.sh');
/** The address that the script assigns to its network. */
const ADDRESS = '10.77.0.1';
const needed = ['avahi-browse', 'avahi-daemon', 'dbus-daemon', 'ip', 'unshare'].map((program) => skipWithout(program));
const isRoot = process.getuid?.() === 0;
const skip = needed.find((reason) => reason !== false) ?? (isRoot ? false : 'only root makes network namespaces');

interface Seen {
  readonly cluster: string;
  readonly present: Readonly<Record<string, string>>;
  readonly serf: string;
  readonly management: string;
  readonly code: number;
  readonly left: Readonly<Record<string, string>>;
}

describe('Avahi', { skip }, () => {
  it('resolves a real node’s records, and drops them when the node leaves', async () => {
    const folder = tempDir('avahi');
    const words = ['--net', '--mount', NAMESPACE, folder, process.execPath, PROGRAM, ADDRESS];
    const seen = JSON.parse(await runProgram('unshare', words, 90_000)) as Seen;
    const { cluster, present } = seen;
    assert.deepEqual(Object.keys(present).sort(), [`${cluster}_mgmt_n1`, `${cluster}_serf_n1`]);
    assert.ok(present[`${cluster}_serf_n1`]?.startsWith(`${seen.serf} `), JSON.stringify(seen));
    assert.ok(present[`${cluster}_mgmt_n1`]?.startsWith(`${seen.management} `), JSON.stringify(seen));
    for (const text of Object.values(present)) {
      assert.match(text, /"txtv=0"/);
      assert.match(text, /"name=clusterfunk cluster node"/);
    }
    assert.equal(seen.code, 0);
    assert.deepEqual(seen.left, {});
  });
});
