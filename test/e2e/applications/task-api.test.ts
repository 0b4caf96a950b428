/** Tests the management methods for tasks through the client, with two real processes. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { connectManagement, type TaskInfo } from '../../../src/client.ts';
import { until } from '../../support/until.ts';
import { OperatedCluster } from './support/operated-cluster.ts';

const names = (from: number, to: number): string[] => Array.from({ length: to - from }, (_, at) => `k${from + at}`);

it('lists, shows and changes tasks in any process', async () => {
  await using cluster = new OperatedCluster(false);
  const { management, url } = await cluster.start('n1', { checks: 20, others: { relay: 12, feeds: names(0, 1_500) } });
  await cluster.start('n2', { checks: 0, others: { relay: 12, feeds: names(300, 1_800) } });
  using client = await connectManagement(management);
  const { operations } = client;
  const keysOf = ({ tasks }: { readonly tasks: readonly TaskInfo[] }): string[] => tasks.map(({ key }) => key);
  const whenTask = (task: { set: string; key: string }, matches: (found: TaskInfo) => boolean): Promise<void> =>
    until(task.key, async () => {
      const found = await operations.getTask(task).catch(() => undefined);
      return (found !== undefined && matches(found)) || JSON.stringify(found ?? null);
    });
  /** Asks as the console does, for a page that has only some of the matches. */
  const countOf = async (filter: object): Promise<unknown> => {
    const body = JSON.stringify({
      method: 'funk.v1.Operations/ListTasks',
      request: { ...filter, limit: 1, withCount: true },
    });
    const reply = await fetch(new URL('console/ask', url), {
      method: 'POST',
      headers: { 'Content-Type': 'application/json' },
      body,
    });
    return ((await reply.json()) as { readonly response: { readonly count?: number } }).response.count;
  };
  const partial = new Set([...names(0, 300), ...names(1_500, 1_800)]);
  await until('both processes run all sets', async () => {
    const lists = await Promise.all(['checks', 'feeds', 'relay'].map((set) => operations.listTasks({ set })));
    const isSpread = lists.every(({ tasks }) => tasks.some(({ nodeId }) => nodeId === 'n2'));
    const isMoving = lists.some(({ tasks }) =>
      tasks.some(({ key, status }) => status !== 'running' && !partial.has(key)),
    );
    return isSpread && !isMoving && lists[2]?.tasks.filter(({ nodeId }) => nodeId === 'n2').length === 6;
  });

  // Pages of differing lists merge without gaps, and the keys that their owner lacks run nowhere.
  const feeds = await operations.listTasks({ set: 'feeds' });
  assert.deepEqual(keysOf(feeds), names(0, 1_800).sort());
  const nowhere = feeds.tasks.filter(({ status }) => status === 'nowhere');
  assert.ok(nowhere.length > 0 && nowhere.every(({ key }) => partial.has(key)));
  assert.deepEqual((await operations.listTasks({ set: 'feeds', onlyFailing: true })).tasks, nowhere);
  assert.deepEqual(
    (await operations.listTaskSets()).sets.map((set) => [set.name, set.kind, set.tasks, set.running, set.nowhere]),
    [
      ['checks', 'stored', 20, 20, 0],
      ['feeds', 'list', 1_800, 1_800 - nowhere.length, nowhere.length],
      ['relay', 'numbered', 12, 12, 0],
    ],
  );
  const hasSeven = (key: string): boolean => key.includes('7');
  for (const [filter, keys] of [
    [{ set: 'feeds', search: '7' }, names(0, 1_800).filter(hasSeven)],
    [{ set: 'feeds', search: '7', key: 'k9', onlyFailing: true }, keysOf({ tasks: nowhere }).filter(hasSeven)],
    [{ set: 'relay', search: '1', key: '9' }, ['1', '10', '11']],
    [{ set: 'relay', key: '3', onlyFailing: true }, []],
  ] as const)
    assert.equal(await countOf(filter), keys.length, JSON.stringify(filter));
  const page = await operations.listTasks({ set: 'relay', after: '8', limit: 2 });
  assert.deepEqual([keysOf(page), page.nextKey], [['9', '10'], '10']);
  assert.deepEqual(keysOf(await operations.listTasks({ set: 'relay', search: '1' })), ['1', '10', '11']);

  const remote = {
    set: 'relay',
    key: (await operations.listTasks({ set: 'relay' })).tasks.find(({ nodeId }) => nodeId === 'n2')?.key ?? '',
  };
  await operations.restartTask(remote);
  await whenTask(remote, ({ restarts, status }) => restarts === 1 && status === 'running');
  assert.deepEqual(
    [(await operations.pauseTask(remote)).changed, (await operations.pauseTask(remote)).changed],
    [true, false],
  );
  await whenTask(remote, ({ status }) => status === 'paused');
  await assert.rejects(operations.restartTask(remote), /the task is paused/);
  await operations.pauseTask({ set: 'relay' });
  assert.deepEqual(await operations.resumeTask(remote), { changed: true, note: 'the whole set relay is paused' });
  await operations.resumeTask({ set: 'relay' });
  await whenTask(remote, ({ status }) => status === 'running');

  const acme = { set: 'checks', key: 'acme' };
  const config = '{"saves":true,"since":{"$":"Date","v":5}}';
  assert.deepEqual(await operations.putTask(acme, config), { changed: true, note: '' });
  await whenTask(acme, ({ configJson, stateJson }) => configJson === config && stateJson === `{"seen":${config}}`);
  assert.equal((await operations.putTask(acme, JSON.stringify(JSON.parse(config), null, 2))).changed, false);
  await operations.putTask(acme, '{"throws":"no route"}');
  await whenTask(acme, ({ lastError }) => lastError === 'no route');
  assert.deepEqual(keysOf(await operations.listTasks({ set: 'checks', onlyFailing: true })), ['acme']);
  assert.equal(await countOf({ set: 'checks', key: 'b', onlyFailing: true }), 1);
  assert.deepEqual([await operations.deleteTask(acme), await operations.deleteTask(acme)], [true, false]);

  const later = { set: 'later', key: 'a' };
  assert.match((await operations.putTask(later, '1')).note, /no live process declares the set later/);
  await operations.putTask({ ...later, key: 'b' }, '2');
  await operations.pauseTask(later);
  assert.deepEqual(
    (await operations.listTasks({ set: 'later' })).tasks.map(({ status }) => status),
    ['paused', 'nowhere'],
  );
  assert.equal(await countOf({ set: 'later', key: 'b', onlyFailing: true }), 1);
  const undeclared = (await operations.listTaskSets()).sets.find(({ name }) => name === 'later');
  assert.deepEqual([undeclared?.processes, undeclared?.tasks, undeclared?.paused, undeclared?.nowhere], [0, 2, 1, 1]);

  await operations.deleteTask(later);
  const rest = (await operations.listTaskSets()).sets.find(({ name }) => name === 'later');
  assert.deepEqual([rest?.tasks, rest?.paused, rest?.nowhere], [1, 0, 1]);

  const secret = { set: 'checks', key: 'secret' };
  for (const [call, reason] of [
    [() => operations.pauseTask({ set: 'typo' }), /no live process declares a task set named typo/],
    [() => operations.listTasks({ set: 'typo' }), /no live process declares a task set named typo/],
    [() => operations.pauseTask({ set: 'relay', key: '' }), /key must be text that is not empty/],
    [() => operations.pauseTask({ set: 'relay', key: '07' }), /no task with this key was found in relay/],
    [() => operations.restartTask(secret), /no task with this key was found in checks/],
    [() => operations.restartTask({ ...later, key: 'b' }), /no process runs the task/],
    [() => operations.listTasks({ set: 'relay', after: 'x' }), /only after a number/],
    [() => operations.putTask({ set: 'relay', key: '1' }, '{}'), /relay is not a stored set/],
    [() => operations.deleteTask({ set: 'feeds', key: 'k1' }), /feeds is not a stored set/],
    [() => operations.putTask(secret, '{secret}'), /the config must be JSON/],
    [() => operations.putTask(secret, '{"id":12345678901234567891}'), /cannot represent/],
    [() => operations.putTask(secret, JSON.stringify('x'.repeat(70_000))), /larger than the limit of 65536/],
  ] as const)
    await assert.rejects(call, reason);
  const commands = (await operations.events({ kinds: ['command'] })).events.map(({ text }) => text);
  assert.ok(commands.includes('pause task relay'));
  assert.doesNotMatch(commands.join(), /secret|acme|no route/);
});

it('refuses stale edits, replaces states, and waits for the runs that it pauses', async () => {
  await using cluster = new OperatedCluster(false);
  const { management } = await cluster.start('n1', {});
  await cluster.start('n2', { checks: 0, others: { relay: 2, feeds: ['a'] } });
  using client = await connectManagement(management);
  const { operations } = client;
  const acme = { set: 'checks', key: 'acme' };
  const whenTask = (what: string, matches: (task: TaskInfo) => boolean): Promise<void> =>
    until(what, async () => matches(await operations.getTask(acme)));
  await operations.putTask(acme, '{"password":1}');
  const read = { ...acme, revision: (await operations.getTask(acme)).configRevision };
  await operations.updateTask(read, '{"password":2}');
  const conflict = { reason: 'FUNK_TASK_CONFLICT', status: 'ABORTED' };
  await assert.rejects(operations.updateTask(read, '{"password":1,"url":"b"}'), {
    ...conflict,
    message: /config has changed since it was read .* nothing was saved/,
  });
  assert.equal((await operations.getTask(acme)).configJson, '{"password":2}');
  await operations.deleteTask(acme);
  await assert.rejects(operations.updateTask(read, '{}'), { reason: 'FUNK_TASK_NOT_FOUND', status: 'NOT_FOUND' });
  await assert.rejects(operations.setTaskState(acme, '1'), { reason: 'FUNK_TASK_NOT_FOUND' });

  // Each run takes 4 s for its last batch, and then saves.
  await operations.putTask(acme, '{"lastBatchMs":4000}');
  const whenRunning = (): Promise<void> => whenTask('the run', ({ status }) => status === 'running');
  await whenRunning();
  assert.deepEqual(await operations.pauseTask(acme), { changed: true, note: '' });
  const paused = await operations.getTask(acme);
  assert.deepEqual([paused.status, paused.stateJson], ['paused', '"last checkpoint"']);
  await assert.rejects(operations.setTaskState({ ...acme, revision: 0 }, '5'), conflict);
  const edit = await operations.setTaskState({ ...acme, revision: paused.stateRevision }, '5');
  assert.deepEqual(edit, { changed: true, note: 'the task is paused' });
  await operations.resumeTask(acme);
  await whenRunning();
  await operations.setTaskState(acme, '7');
  await whenTask('the abort', ({ status }) => status === 'stopping');
  await whenRunning();
  assert.equal((await operations.getTask(acme)).stateJson, '7');

  for (const target of [acme, { set: 'checks' }]) {
    await operations.setTaskState(acme, '7');
    await whenTask('the abort', ({ status }) => status === 'stopping');
    await whenRunning();
    assert.equal((await operations.pauseTask(target, { timeoutMs: 2_000 })).isStopping, true);
    assert.deepEqual(await operations.pauseTask(target), { changed: false, note: '' });
    assert.equal((await operations.getTask(acme)).stateJson, '"last checkpoint"');
    await operations.resumeTask(target);
    await whenRunning();
  }
  await assert.rejects(
    cluster.ctl('tasks pause checks acme --timeout 2s'),
    /exit code 1: .*paused, but a run is still/,
  );
  assert.equal((await operations.deleteTask(acme)) && (await operations.resumeTask(acme)).changed, true);

  for (const task of ['relay 1', 'feeds a']) {
    assert.match(await cluster.ctl(`tasks set-state ${task} {"position":5}`), /has the new state$/);
    const [, revision] = /Revision: +config 0, state (\d+)\n[\s\S]*State: +\{"position":5\}$/.exec(
      await cluster.ctl(`tasks show ${task}`),
    ) ?? [assert.fail()];
    await assert.rejects(cluster.ctl(`tasks reset ${task} --expect-revision 1`), /exit code 1: .*state has changed/);
    assert.match(await cluster.ctl(`tasks reset ${task} --expect-revision ${revision}`), /reset$/);
    assert.match(await cluster.ctl(`tasks show ${task}`), /State: +none$/);
  }
  for (const [command, reason] of [
    ['set-state relay 2 1', /there is no task with this key in relay/],
    ['set-state relay 01 1', /there is no task with this key in relay/],
    ['reset feeds b', /no task with this key was found in feeds/],
    ['reset typo a', /no live process declares a task set named typo/],
    ['set-state relay 1 {x}', /the state must be JSON/],
    ['put checks acme 1 --expect-revision 1', /there is no task with this key in checks/],
  ] as const)
    await assert.rejects(cluster.ctl(`tasks ${command}`), reason);
});

it('lists every one of 1,200 stored sets that no process declares', async () => {
  await using cluster = new OperatedCluster(false);
  const { management } = await cluster.start('n1', { checks: 1, others: {} });
  using client = await connectManagement(management);
  const sets = names(0, 1_200);
  for (let at = 0; at < sets.length; at += 50)
    await Promise.all(sets.slice(at, at + 50).map((set) => client.operations.putTask({ set, key: 'a' }, '1')));
  const listed = (await client.operations.listTaskSets()).sets.filter(({ processes }) => processes === 0);
  assert.deepEqual(
    listed.map(({ name }) => name),
    sets.toSorted(),
  );
});
