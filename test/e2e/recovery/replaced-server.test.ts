/**
 * Tests replacing the server that `--join` points to with an empty one, which knows none of the nodes that had joined.
 */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { freePort } from '../../support/ports.ts';
import { until } from '../../support/until.ts';
import { freshClusterName, type NodeProcess, E2E_TIMEOUT_MS, Scratch, settled } from '../support/node-process.ts';
import { funkctlInProcess } from '../support/program-runs.ts';

it('non-voters and a non-member join a replacement server, even though they still see each other', async () => {
  await using scratch = new Scratch();
  const cluster = freshClusterName();
  const port = await freePort();
  const startServer = (id: string): NodeProcess =>
    scratch.start({ id, cluster, args: ['--bootstrap', '--serf-endpoint', `127.0.0.1:${port}`] });
  const startJoiner = (id: string, role: string): NodeProcess =>
    scratch.start({ id, cluster, dataDir: null, args: ['--role', role, '--join', `127.0.0.1:${port}`] });
  const untilSeesGuest = (server: NodeProcess): Promise<void> =>
    until(
      `${server.id} sees the non-member`,
      async () => {
        const { stdout } = await funkctlInProcess(server, 'members');
        return /guest.*alive/.test(stdout) || stdout;
      },
      E2E_TIMEOUT_MS,
    );

  const old = startServer('old');
  const workers = [startJoiner('w1', 'non-voter'), startJoiner('w2', 'non-voter')];
  startJoiner('guest', 'non-member');
  const before = await settled([old, ...workers]);
  await untilSeesGuest(old);
  old.signal('SIGTERM');
  await old.ended;

  const fresh = startServer('new');
  const after = await settled([fresh, ...workers]);
  assert.notEqual(after.clusterId, before.clusterId);
  await untilSeesGuest(fresh);
});
