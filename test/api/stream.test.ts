/** Tests that the library's streams work both as observables and as async iterables. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { firstValueFrom, from, isObservable, lastValueFrom, map, take, toArray } from 'rxjs';
import { generatorStream } from '../../src/api/stream.ts';
import { whenAborted } from '../../src/api/abortable.ts';
import { FunkNode } from '../../src/index.ts';
import { coordination } from '../../src/recipes.ts';
import { startCluster } from '../../src/testing.ts';

const SETTINGS = { interface: '127.0.0.1', inMemory: true, bootstrap: true } as const;

for (const thread of ['caller', 'own'] as const)
  it(`delivers everything to streams that were taken before start (thread: ${thread})`, async () => {
    await using node = new FunkNode({ ...SETTINGS, thread });
    const { states, members, endpoints } = node.streams;
    const reported = ['Invalid', 'Starting'];
    node.subscribe((event) => event.kind === 'stateChanged' && reported.push(event.to));
    const seen = Promise.all([lastValueFrom(states.pipe(toArray())), Array.fromAsync(states)]);
    const lists = Array.fromAsync(members);
    const changes = Array.fromAsync(endpoints);
    const userEvent = firstValueFrom(node.gossip.userEvents());
    await node.setEndpoint('web', { port: 80 });
    await node.start();
    await node.ready();
    await node.gossip.userEvent('deploy');
    assert.equal((await userEvent).name, 'deploy');
    const published = [...(node.members[0]?.tags.keys() ?? [])].filter((tag) => tag.startsWith('ep.'));
    await node.stop();
    assert.deepEqual(await seen, [reported, reported]);
    assert.ok(reported.includes('Joining') && reported.includes('Operational'), reported.join());
    assert.ok((await lists).some(([self]) => self?.status === 'alive'));
    const added = (await changes).filter(({ change }) => change === 'added').map(({ name }) => name);
    assert.deepEqual(added.sort(), published.sort());
  });

it('ends the streams of a node that never runs', async () => {
  const unstarted = new FunkNode(SETTINGS);
  const failing = new FunkNode({ ...SETTINGS, inMemory: false, dataDir: '/dev/null/data', thread: 'caller' });
  const read = (node: FunkNode): Promise<unknown> =>
    Promise.all([Array.fromAsync(node.streams.states), Array.fromAsync(node.gossip.queries())]);
  const early = [read(unstarted), read(failing)];
  await Promise.all([unstarted.stop(), assert.rejects(failing.start())]);
  for (const values of await Promise.all([...early, read(unstarted)])) assert.deepEqual(values, [['Invalid'], []]);
});

it('lets rxjs read the streams of readers and recipes', async () => {
  await using cluster = await startCluster({ size: 1 });
  const node = cluster.leader;
  await using reader = await node.openReader();
  await using recipes = coordination(node, { namespace: 'shop' });
  assert.equal(await firstValueFrom(reader.leaders()), node.id);
  assert.equal(await firstValueFrom(reader.memberLists().pipe(map(({ length }) => length))), 1);
  assert.deepEqual(await firstValueFrom(from(recipes.track('web'))), []);
  using mirror = await recipes.sync('flags/');
  const streams = [reader.clusterStates(), reader.shardMaps(), reader.endpointChanges(), mirror.changes()];
  for (const stream of [...streams, recipes.leaders('a'), recipes.health(), recipes.observe('a')])
    assert.ok(isObservable(stream) && Symbol.asyncIterator in stream);
});

it('ends a waiting generator when its subscriber leaves, and passes on an abort', async () => {
  const ended = Promise.withResolvers<void>();
  async function* open({ signal }: { readonly signal?: AbortSignal }): AsyncGenerator<number, void, undefined> {
    yield 1;
    await whenAborted(signal as AbortSignal);
    ended.resolve();
    signal?.throwIfAborted();
  }
  const stream = generatorStream(open);
  assert.deepEqual(await lastValueFrom(stream.pipe(take(1), toArray())), [1]);
  const subscription = stream.subscribe();
  await new Promise(setImmediate);
  subscription.unsubscribe();
  await ended.promise;
  const abort = new AbortController();
  const last = lastValueFrom(generatorStream(open, { signal: abort.signal }));
  abort.abort(new Error('enough'));
  await assert.rejects(last, /enough/);
});
