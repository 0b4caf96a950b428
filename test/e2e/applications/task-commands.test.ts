/** Tests `funkctl tasks` with real processes: at scale, through every kind of node, and within a user's permissions. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { it } from 'node:test';
import { openBuild } from '../../compat/build.ts';
import { PACKAGE } from '../support/shop-processes.ts';
import { OperatedCluster } from './support/operated-cluster.ts';

it('finds one throwing and one hung task among 10,000, through any node', async () => {
  await using cluster = new OperatedCluster(false);
  const { management } = await cluster.start('n1', { checks: 10_000, others: { relay: 4 } });
  await cluster.start('n2', { checks: 0, others: { relay: 4 } });
  await cluster.start('plain', {});
  await cluster.start('follower', {}, { role: 'non-voter' });
  await cluster.start('web', { checks: 0 }, { role: 'non-member' });
  await cluster.start('service', {}, { role: 'non-member', serviceName: 'edge' });
  const put = (input: string): string => {
    const args = [openBuild(PACKAGE).funkctl, '--endpoint', management, ...'tasks put checks site-000007 -'.split(' ')];
    const { stdout, stderr } = spawnSync(process.execPath, args, { input, encoding: 'utf8' });
    return stdout + stderr;
  };
  assert.match(put(' '.repeat(300_000)), /standard input is larger than 262144 bytes/);
  assert.equal(put('\ufeff{ "throws": "no\\u001b[2J route" }\r\n'), 'checks/site-000007 saved\n');
  assert.equal(
    await cluster.ctl('tasks put checks site-009001 {"hangs":true}', { at: 'service' }),
    'checks/site-009001 saved',
  );

  const both = /^SET .*\nchecks +site-000007 +n\d .* no\\x1b\[2J route\nchecks +site-009001 +n\d .*progress.*$/;
  for (const at of ['n1', 'plain', 'follower', 'web', 'service'])
    await cluster.expect('tasks ls --failing', both, { at });
  await cluster.expect('tasks ls', /^checks +stored +2 +10000 +9998 +2 +0 +0 +0\nrelay +numbered +2 +4 +4 /m, {
    at: 'web',
  });
  assert.match(
    await cluster.ctl('tasks show checks site-009001'),
    /Shard: +\d+\n[\s\S]*Config: +\{"hangs":true\}\nState: +none$/,
  );
  const { tasks, next } = JSON.parse(await cluster.ctl('tasks ls checks --json --after site-000100 --limit 2500'));
  assert.deepEqual(
    [tasks.length, tasks[0].key, next],
    [2_500, 'site-000101', [{ set: 'checks', after: 'site-002600' }]],
  );
  await cluster.expect(
    'check',
    /^exit code 1: .*Tasks of checks keep failing on n\d.*have stalled on n\d.*affected in checks: site-000007, site-009001\) /,
  );

  assert.equal(await cluster.ctl('tasks pause checks site-000007', { at: 'follower' }), 'checks/site-000007 paused');
  assert.equal(await cluster.ctl('tasks rm checks site-009001', { at: 'web' }), 'checks/site-009001 deleted');
  assert.equal(await cluster.ctl('tasks restart relay 3', { at: 'service' }), 'relay/3 restarted');
  await cluster.expect('tasks ls --failing', /^SET .*ERROR$/);
  await cluster.expect('check', /^FUNKNODE OK/);

  cluster.process('n2').signal('SIGUSR2');
  const incomplete =
    /^exit code 1: [\s\S]*incomplete: n2 has not reported its tasks \(the application's event loop is blocked\)/;
  await assert.rejects(cluster.ctl('tasks ls --failing'), { message: incomplete });
  await assert.rejects(cluster.ctl('tasks ls relay', { at: 'n2' }), { message: /\d +- +unknown/ });
});

it("works within a user's permissions", async () => {
  await using cluster = new OperatedCluster(true);
  await cluster.start('n1', {});
  await cluster.start('n2', { checks: 3, others: { relay: 2 } });
  await cluster.start('follower', {}, { role: 'non-voter' });
  await cluster.start('service', {}, { role: 'non-member', serviceName: 'edge' });
  await cluster.ctl('role add viewer');
  await cluster.ctl('role grant viewer read funknode-tasks/checks/ --prefix');
  await cluster.ctl(`login --token ${await cluster.ctl('token create ann --permission operate --role viewer')}`, {
    user: 'ann',
  });
  for (const at of ['n1', 'n2', 'follower', 'service']) {
    const ann = { user: 'ann', at };
    await cluster.expect('tasks ls checks', /^KEY.*(\nsite-\d+ +n2 +running +0){3}$/, ann);
    await assert.rejects(cluster.ctl('tasks ls relay', ann), /user ann may not read/);
  }
  await assert.rejects(cluster.ctl('tasks ls', { user: 'ann' }), /\nchecks .*\n.*you may not read 1 of the sets/);
  for (const command of [
    'restart checks site-000001',
    'pause checks',
    'resume checks',
    'put checks a 1',
    'put checks site-000001 1 --expect-revision 1',
    'set-state checks site-000001 1',
    'reset checks site-000001',
    'rm checks site-000001',
  ])
    await assert.rejects(cluster.ctl(`tasks ${command}`, { user: 'ann' }), /user ann may not write/);
  await cluster.ctl('role grant viewer readwrite funknode-tasks/checks/ --prefix');
  await cluster.expect('tasks restart checks site-000001', /restarted$/, { user: 'ann', at: 'follower' });
  for (const [command, output] of [
    ['pause checks site-000001', /paused$/],
    ['set-state checks site-000001 1', /has the new state$/],
    ['reset checks site-000001', /reset$/],
  ] as const)
    assert.match(await cluster.ctl(`tasks ${command}`, { user: 'ann', at: 'service' }), output);
  await cluster.ctl(`login --token ${await cluster.ctl('token create bob --permission read --role viewer')}`, {
    user: 'bob',
  });
  for (const command of ['set-state checks site-000001 1', 'reset checks site-000001'])
    await assert.rejects(cluster.ctl(`tasks ${command}`, { user: 'bob' }), /operate/);
});

it('reports tasks that have left a process, lists that disagree, and a stored set that nobody runs', async () => {
  await using cluster = new OperatedCluster(false);
  const feeds = Array.from({ length: 30 }, (_, at) => `feed-${at}`);
  const { url } = await cluster.start('n1', { others: { relay: 6, feeds } });
  await cluster.start('n2', { others: { relay: 6 }, fails: true });
  await cluster.start('n3', { others: { feeds: [] } });
  await cluster.start('n4', { others: { feeds } });
  assert.equal(await cluster.ctl('tasks put later a 1'), 'later/a saved');
  await cluster.expect('check', /The tasks of relay kept failing on n2, so they have moved/);
  await cluster.expect('check', /The stored tasks of later run nowhere.*affected in later: a/);
  await cluster.expect(
    'check',
    /different keys for feeds, and the list on n3 has not.*affected in feeds: feed-\d+, .*and more/,
  );
  const metrics = await (await fetch(`${url}/metrics`)).text();
  assert.match(metrics, /problem="TaskListsDiffer".*subject="feeds"/);
  assert.doesNotMatch(metrics, /feed-\d/);
  for (const set of ['relay', 'feeds', 'later']) await cluster.ctl(`tasks pause ${set}`);
  await cluster.expect('check', /^FUNKNODE OK/);
});
