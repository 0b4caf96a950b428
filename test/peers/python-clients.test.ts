/** Runs python-etcd3 and OpenStack's etcd3gw and tooz against etcd and funknode. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { it } from 'node:test';
import { ROOT } from '../tools/source-tree.ts';
import { sameOnBothStores } from './etcd-stores.ts';
import { runProgram } from './peer.ts';
import { skipUnlessAvailable } from './third-party.ts';

const PROGRAM = join(ROOT, 'test', 'peers', 'programs', 'python-clients.py');
const SCENARIOS = ['etcd3', 'etcd3gw', 'tooz-grpc', 'tooz-http'];
const files = ['etcd3', 'etcd3gw', 'tooz'].map((name) => `/usr/lib/python3/dist-packages/${name}`);

it("Python's clients get the same results as on etcd", { skip: skipUnlessAvailable({ files }) }, async () => {
  const [etcd3, etcd3gw, ...tooz] = await sameOnBothStores({ members: 3 }, async (store) => {
    const follower = store.endpoints[((await store.leader()) + 1) % 3] ?? '';
    const outputs: string[] = [];
    // Debian's packages are visible only to Debian's Python.
    for (const name of SCENARIOS)
      outputs.push(await runProgram('/usr/bin/python3', [PROGRAM, name, follower], 180_000));
    return outputs;
  });
  assert.match(etcd3 ?? '', /^lock: True True False True\n(?:.*\n)*compacted watch: RevisionCompactedError\n$/m);
  assert.equal(etcd3gw?.match(/^lease: True True 60 1\n(?:.*\n){2}lock: True False 60 True True$/gm)?.length, 2);
  for (const output of tooz)
    assert.match(output, /^lock: True False True True\n(?:.*\n)*after a member expired: \[b'first'\]\n$/m);
});
