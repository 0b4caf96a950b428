/**
 * Tests a two-node cluster that is secured with the commands in security.md, with an administrator and a read-only
 * user.
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { type Ended, HostedProgram } from '../../tools/hosted-program.ts';
import { FUNKCTL, freshClusterName, MAIN, type NodeProcess, Scratch } from '../support/node-process.ts';

const { FUNKCTL_ENDPOINT: _, ...INHERITED } = process.env;
const funkctl = new HostedProgram(FUNKCTL, INHERITED);
const funknode = new HostedProgram(MAIN, INHERITED);

/** Asserts that the command succeeded, and returns its output. */
function done({ code, out, err }: Ended): string {
  assert.equal(code, 0, err);
  return out;
}

describe('a secured cluster', () => {
  it('is created with one command, joined with a second, and accepts changes only from authorized users', async () => {
    await using scratch = new Scratch();
    const cluster = freshClusterName();
    // Each user has a separate configuration directory.
    const admin = { XDG_CONFIG_HOME: join(scratch.directory, 'admin') };
    const ann = { XDG_CONFIG_HOME: join(scratch.directory, 'ann') };
    const fileWith = (name: string, text: string): string => {
      writeFileSync(join(scratch.directory, name), text, { mode: 0o600 });
      return join(scratch.directory, name);
    };

    const first = scratch.start({ id: 'n1', cluster, env: admin, args: ['--secure'] });
    await first.waitFor('secured', ({ event, fields }) => event === 'secured' && 'credential' in fields);
    const management = await first.endpoint('ep.clusterfunk.management');
    const as = (who: typeof admin, ...words: string[]): Promise<Ended> =>
      funkctl.run(['--endpoint', management, ...words], who);
    const token = done(await as(admin, 'token', 'create'));
    const joining = ['--join', await first.endpoint('ep.serf'), '--token', fileWith('token', token)];
    const second = scratch.start({ id: 'n2', cluster, args: joining });
    await second.waitForState('Operational');
    assert.match(done(await as(admin, 'status')), /Nodes: +2 Raft, 2 Serf[\s\S]*Certificate: +expires in 89d/);

    const stranger = await as(ann, 'status');
    assert.deepEqual([stranger.code, stranger.out], [1, '']);
    assert.match(stranger.err, /secured cluster for which you have no credential: log in/);
    const forAnn = done(await as(admin, 'token', 'create', 'ann', '--permission', 'read', '--once'));
    const login = done(await as(ann, 'login', '--token', fileWith('ann-token', forAnn)));
    assert.match(login, new RegExp(`^Logged in to cluster ${cluster} as ann`));
    assert.match(done(await as(ann, 'whoami')), /User: +ann[\s\S]*Permissions: +read\n/);
    const drain = await as(ann, 'drain');
    assert.deepEqual([drain.code, drain.out], [1, '']);
    assert.match(drain.err, /ann/);

    done(await funknode.run(['recover', 'admin', join(scratch.directory, 'n2')], ann));
    assert.match(done(await as(ann, 'whoami')), /User: +root[\s\S]*admin/);
    assert.match(done(await as(ann, 'audit')), /ann .*funk\.v1\.Node\/Drain/);
    noSecretIn([first, second], [token, forAnn]);
  });

  it('is rejoined by its first node after `recover rejoin`, although that node still has --secure', async () => {
    await using scratch = new Scratch();
    const cluster = freshClusterName();
    const env = { XDG_CONFIG_HOME: join(scratch.directory, 'admin') };
    const ask = async (node: NodeProcess, ...words: string[]): Promise<string> =>
      done(await funkctl.run(['--endpoint', await node.endpoint('ep.clusterfunk.management'), ...words], env));
    const first = scratch.start({ id: 'n1', cluster, env, args: ['--secure'] });
    await first.waitFor('secured', ({ event, fields }) => event === 'secured' && 'credential' in fields);
    const joining = [
      '--join',
      await first.endpoint('ep.serf'),
      '--token',
      (await ask(first, 'token', 'create')).trim(),
    ];
    const second = scratch.start({ id: 'n2', cluster, args: joining });
    await second.operationalUnder({ owners: 2 });
    await ask(second, 'kv', 'put', 'order', 'paid');
    first.signal('SIGTERM');
    await first.ended;

    done(await funknode.run(['recover', 'rejoin', join(scratch.directory, 'n1'), '--yes'], env));
    const args = ['--secure', '--join', await second.endpoint('ep.serf')];
    const again = scratch.start({ id: 'n1', cluster, env, args });
    await again.waitForState('Operational');
    assert.doesNotMatch(again.output, /clusterCreated/);
    assert.match(await ask(again, 'kv', 'get', 'order'), /paid/);
  });

  it('can be converted from a running cluster by restarting each node and running a final command', async () => {
    await using scratch = new Scratch();
    const cluster = freshClusterName();
    const env = { XDG_CONFIG_HOME: join(scratch.directory, 'admin') };
    const restarted = async (node: NodeProcess, ...args: readonly string[]): Promise<NodeProcess> => {
      node.signal('SIGTERM');
      await node.ended;
      const again = scratch.start({ id: node.id, cluster, env, args: ['--zeroconf', ...args] });
      await again.waitForState('Operational');
      return again;
    };
    const plain = ['n1', 'n2'].map((id) => scratch.start({ id, cluster, env }));
    for (const node of plain) await node.operationalUnder({ owners: 2 });

    const first = await restarted(plain[0] as NodeProcess, '--secure');
    await first.waitFor('the credential', ({ fields }) => /root user's credential is in/.test(JSON.stringify(fields)));
    const management = await first.endpoint('ep.clusterfunk.management');
    const ask = (...words: string[]): Promise<Ended> => funkctl.run(['--endpoint', management, ...words], env);
    const early = await ask('secure');
    assert.deepEqual([early.code, early.out], [1, '']);
    assert.match(
      early.err,
      /not all nodes are ready: without a certificate: n2 on \S+ \(127\S+\) \(restart with the secret or a --token/,
    );
    assert.match(done(await ask('status')), /Secured: +not yet: without a certificate: n2/);

    const token = join(scratch.directory, 'token');
    writeFileSync(token, done(await ask('token', 'create')), { mode: 0o600 });
    const second = await restarted(plain[1] as NodeProcess, '--token', token);
    await first.operationalUnder({ owners: 2 });
    await first.waitFor('readiness', ({ fields }) => /all nodes have a certificate/.test(JSON.stringify(fields)));
    done(await ask('secure'));
    assert.match(done(await ask('whoami')), /User: +root/);
    const stranger = ['--endpoint', await second.endpoint('ep.clusterfunk.management'), 'status'];
    assert.match((await funkctl.run(stranger, { XDG_CONFIG_HOME: scratch.directory })).err, /you have no credential/);
  });
});

function noSecretIn(nodes: readonly NodeProcess[], tokens: readonly string[]): void {
  for (const { output } of nodes) for (const token of tokens) assert.ok(!output.includes(token.trim().slice(-29)));
}
