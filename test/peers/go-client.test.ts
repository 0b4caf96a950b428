/** Runs etcd's Go client, with its `concurrency` package, against etcd and funknode. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { before, describe, it } from 'node:test';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import { ROOT } from '../tools/source-tree.ts';
import { sameOnBothStores } from './etcd-stores.ts';
import { PeerProcess, runProgram } from './peer.ts';
import { skipUnlessAvailable } from './third-party.ts';

const GOPATH = '/usr/share/gocode';
const TIMEOUT_MS = 600_000;
const skip = skipUnlessAvailable({ files: ['/usr/bin/go', `${GOPATH}/src/go.etcd.io/etcd/clientv3`] });

describe("Go's clientv3", { skip }, () => {
  const program = join(tempDir('go'), 'go-client');

  before(async () => {
    // Without modules, Go uses only the sources that Debian has installed.
    const env = ['GO111MODULE=off', `GOPATH=${GOPATH}`, 'CGO_ENABLED=0'];
    const source = join(ROOT, 'test', 'peers', 'programs', 'go-client.go');
    await runProgram('env', [...env, '/usr/bin/go', 'build', '-o', program, source], TIMEOUT_MS);
  });

  it('syncs, locks, elects, renews leases and recognizes errors as on etcd', async () => {
    const output = await sameOnBothStores({ members: 3 }, ({ urls }) =>
      runProgram(program, ['features', ...urls], TIMEOUT_MS),
    );
    assert.deepEqual(
      output.split('\n').filter((line) => !/: true(?: true)?$/.test(line)),
      [
        'increments under a mutex: 50',
        'an expired session still owns its lock: false',
        'observed leaders: first, first again, second',
        'balances after STM transfers: 90 110 100',
        'replayed events: PUT after 1, DELETE after 2',
        'renewals, bytes read, events, connections: 3000 120000000 1 1',
        '',
      ],
    );
  });

  it('keeps its writes, its watch and its lock when the leader is killed', async () => {
    const lines = await sameOnBothStores({ members: 3 }, async (store) => {
      const client = new PeerProcess(program, ['failover', ...store.urls]);
      try {
        await until(() => client.lines.includes('writing') || client.hasEnded);
        await store.stop(await store.leader(), 'SIGKILL');
        await until(() => client.hasEnded);
        // The client logs its retries as JSON.
        return client.lines.filter((line) => !line.startsWith('{'));
      } finally {
        await client.stop();
      }
    });
    assert.deepEqual(lines, ['writing', 'lost writes, watch gaps: 0 0', 'the lock is still held: true']);
  });
});
