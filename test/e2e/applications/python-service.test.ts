/** Tests the Python examples on loopback, beside real `funknode` programs. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { openClusterReader, readCredential, shardFetch } from '../../../src/client.ts';
import { skipWithout } from '../../peers/peer.ts';
import { freePort } from '../../support/ports.ts';
import { SpawnedProcess } from '../../support/spawned-process.ts';
import { until } from '../../support/until.ts';
import { ROOT } from '../../tools/source-tree.ts';
import { E2E_TIMEOUT_MS, freshClusterName, Scratch } from '../support/node-process.ts';
import { adminEnvironment, funkctlAsAdmin, securedStart } from '../support/secured-start.ts';

const NODE_ARGS = ['--shards', '9', '--shard-hash', 'murmur3', '--wait-for-app', '--flap-hold', '0s'];

function startPython(t: TestContext, { directory }: Scratch, file: string, args: readonly string[]): SpawnedProcess {
  execFileSync('protoc', [
    '-I',
    join(ROOT, 'proto'),
    `--python_out=${directory}`,
    'funk/v1/ownership.proto',
    'funk/v1/node.proto',
  ]);
  const python = new SpawnedProcess('/usr/bin/python3', ['-B', join(ROOT, 'examples', file), ...args], {
    env: { PYTHONPATH: directory },
  });
  t.after(() => python.kill());
  return python;
}

describe('the Python examples', { skip: skipWithout('protoc') }, () => {
  for (const isSecured of [false, true])
    it(`forward requests to their owner, and fail none when it stops (${isSecured ? 'secured' : 'plain'})`, async (t) => {
      await using scratch = new Scratch();
      const cluster = freshClusterName();
      const env = adminEnvironment(scratch);
      const one = `127.0.0.1:${await freePort()}`;
      const two = `127.0.0.1:${await freePort()}`;
      const common = [...NODE_ARGS, '--lease', '3s', '--tag'];
      const n1 = scratch.start({
        id: 'n1',
        cluster,
        env,
        args: [...common, `ep.users=${one}`, isSecured ? '--secure' : '--bootstrap'],
      });
      const token = isSecured ? ['--token', (await securedStart(scratch, n1)).token] : [];
      const files = isSecured ? [join(scratch.directory, 'admin', 'funkctl', `${cluster}.json`)] : [];
      const n2 = scratch.start({
        id: 'n2',
        cluster,
        env,
        args: [...common, `ep.users=${two}`, '--join', await n1.endpoint('ep.serf'), ...token],
      });
      const address = await n1.endpoint('ep.clusterfunk.management');
      const staying = startPython(t, scratch, 'service.py', [one, address, ...files]);
      const stopping = startPython(t, scratch, 'service.py', [
        two,
        await n2.endpoint('ep.clusterfunk.management'),
        ...files,
      ]);
      await using reader = openClusterReader(address, files[0] ? { credentials: readCredential(files[0]) } : {});
      const users = Array.from({ length: 40 }, (_, i) => `größe/${i}`);
      const pathOf = (user: string): string => `/users/${encodeURIComponent(user)}`;
      const listOwners = (): unknown[] => users.map((user) => reader.ownerOf(reader.shardOf(user)));
      const call = async (user: string): Promise<string> => {
        const response = await fetch(`http://${one}${pathOf(user)}`, { method: 'POST', body: 'visit' });
        assert.equal(response.status, 200, staying.output + stopping.output);
        const { token: _token, ...body } = (await response.json()) as Record<string, unknown>;
        assert.deepEqual(body, { user, bytes: 5 });
        return response.headers.get('funknode-owner') ?? 'n1';
      };
      await until(() => reader.shardMap !== undefined && ['n1', 'n2'].every((id) => listOwners().includes(id)));
      assert.deepEqual(await Promise.all(users.map(call)), listOwners());
      assert.ok((await funkctlAsAdmin(scratch, n1, 'endpoints')).out.includes(two));
      const direct = shardFetch({ source: reader, endpoint: 'users' });
      assert.match(
        await (await direct.fetch(pathOf('ada'), { shardOf: () => reader.shardOf('ada') })).text(),
        /"ada"/u,
      );

      stopping.signal('SIGINT');
      const deadline = performance.now() + E2E_TIMEOUT_MS;
      while (stopping.isRunning && performance.now() < deadline) await Promise.all(users.map(call));
      assert.deepEqual([stopping.exit?.code, stopping.err, staying.err], [0, '', '']);
      assert.deepEqual(new Set(await Promise.all(users.map(call))), new Set(['n1']));
    });

  it('resume all jobs when the lease returns', async (t) => {
    await using scratch = new Scratch();
    const cluster = freshClusterName();
    const leader = scratch.start({ id: 'n1', cluster, args: [...NODE_ARGS, '--bootstrap'] });
    const node = scratch.start({
      id: 'n2',
      cluster,
      args: [...NODE_ARGS, '--role', 'non-voter', '--join', await leader.endpoint('ep.serf')],
    });
    const worker = startPython(t, scratch, 'worker.py', [await node.endpoint('ep.clusterfunk.management')]);
    const list = (event: string, from = 0): string[] =>
      worker.out.slice(from).match(RegExp(`(?<=(?:${event}) )tenant.*`, 'gu')) ?? [];
    await until(() => new Set(list('finished')).size >= 12);
    leader.signal('SIGSTOP');
    const frozenAt = worker.out.length;
    await until(
      () => worker.out.includes('waiting:', frozenAt) && list('started').length === list('finished|canceled').length,
    );
    const thawedAt = worker.out.length;
    leader.signal('SIGCONT');
    await until(() => new Set(list('finished', thawedAt)).size >= 12);
    assert.doesNotMatch(worker.out.slice(frozenAt), /detached/u);
  });
});
