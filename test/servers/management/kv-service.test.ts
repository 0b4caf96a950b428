/** Tests funk.v1.Kv and `funkctl kv` over real connections to servers that have their own store. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { buffer } from 'node:stream/consumers';
import { after, before, describe, it } from 'node:test';
import { Client, credentials, type ServiceError, status } from '@grpc/grpc-js';
import { utf8 } from '../../../src/base/bytes.ts';
import { CallRefusedError, connectKv, type KvClient } from '../../../src/client.ts';
import { OutcomeUnknownError } from '../../../src/api/handle-errors.ts';
import { BusyError } from '../../../src/api/kv/kv-errors.ts';
import { loadProtos } from '../../../src/api/management/protos.ts';
import { FUNK_CODE_KEY } from '../../../src/api/management/status.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { serve, type ServedNode } from './cluster-of-two.ts';
import { runHosted, run, start } from '../../cmd/funkctl-program.ts';
import type { Ended } from '../../tools/hosted-program.ts';

const NOTHING = new Uint8Array();

describe('funk.v1.Kv', () => {
  let node: ServedNode;
  let kv: KvClient;
  before(async () => {
    node = await serve(new FakeNodeHandle(fakeView({ id: 'n1' })));
    kv = connectKv(node.address);
  });
  after(async () => {
    await kv.close();
    await node.server.close();
  });

  it('writes, reads, compares and deletes over a stream', async () => {
    assert.equal((await kv.put('a', '1')).prev, undefined);
    assert.equal(Buffer.from((await kv.put('a', '2')).prev?.value ?? NOTHING).toString(), '1');
    const held = await kv.get('a');
    assert.deepEqual([held?.version, held?.createRevision, held?.modRevision], [2, 2, 3]);
    assert.equal((await kv.compareAndSet('a', '1', '3')).succeeded, false);
    assert.equal((await kv.compareAndSet('a', '2', '3')).succeeded, true);
    const bytes = Uint8Array.of(0, 255, 128);
    await kv.put(bytes, bytes);
    assert.deepEqual([...((await kv.get(bytes))?.value ?? NOTHING)], [0, 255, 128]);
    assert.equal((await kv.get('a', { consistency: 'stale' }))?.version, 3);
    assert.equal((await kv.delete({ key: '\0', end: '\0' })).deleted, 2);
    assert.equal(await kv.get('a'), undefined);
  });

  it('matches responses to hundreds of concurrent requests on one stream', async () => {
    const keys = Array.from({ length: 500 }, (_, i) => `many/${i}`);
    await Promise.all(keys.map((key) => kv.put(key, key)));
    const values = await Promise.all(keys.map(async (key) => Buffer.from((await kv.get(key))?.value ?? NOTHING)));
    assert.deepEqual(
      values.map((value) => value.toString()),
      keys,
    );
    const some = await kv.range({ prefix: 'many/' }, { limit: 3, keysOnly: true });
    assert.deepEqual([some.kvs.length, some.more, some.count, some.kvs[0]?.value.length], [3, true, 500, 0]);
  });

  it('identifies the cause of a rejection by its error code', async () => {
    await assert.rejects(kv.put('', '1'), { code: 'FUNK_INVALID_KV_REQUEST' });
    await assert.rejects(kv.get(''), (error) => error instanceof CallRefusedError && /empty/.test(error.message));
    node.handle.answers.kv = () => Promise.reject(new BusyError('too much waits'));
    await assert.rejects(kv.put('a', '1', { timeoutMs: 100 }), { code: 'FUNK_BUSY' });
    node.handle.answers.kv = () => Promise.reject(new OutcomeUnknownError('leadership was lost'));
    await assert.rejects(kv.get('a', { timeoutMs: 100 }), { code: 'FUNK_OUTCOME_UNKNOWN' });
    delete node.handle.answers.kv;
  });

  it('accepts a one-megabyte value', async () => {
    const value = new Uint8Array(1_000_000).fill(7);
    await kv.put('large', value);
    assert.equal((await kv.get('large'))?.value.length, value.length);
  });

  it('splits large values written in one tick across several messages', async () => {
    const value = new Uint8Array(1_000_000).fill(7);
    const keys = Array.from({ length: 8 }, (_, i) => `together/${i}`);
    // The first round opens the sessions, so that the second round's writes are sent together.
    await Promise.all(keys.map((key) => kv.put(key, '')));
    const streams = node.server.stats().connectionsAccepted;
    await Promise.all(keys.map((key) => kv.put(key, value)));
    assert.equal(node.server.stats().connectionsAccepted, streams, 'the stream was not broken');
  });

  it('responds to reads whose combined results exceed the message size limit', async () => {
    await kv.put('read often', new Uint8Array(1_000_000));
    const values = await Promise.all(Array.from({ length: 100 }, () => kv.get('read often')));
    assert.ok(values.every((held) => held?.value.length === 1_000_000));
  });

  it('also offers unary calls, whose errors have a status and a code', async () => {
    const { put, range } = await unary(node.address);
    const answer = await put({ key: Buffer.from('u'), value: Buffer.from('1'), prevKv: true });
    assert.equal(answer.prevKv, null);
    const listed = await range({ key: Buffer.from('u') });
    assert.equal(listed.kvs[0]?.value.toString(), '1');
    await assert.rejects(put({ key: Buffer.alloc(0) }), (error: ServiceError) => {
      assert.equal(error.code, status.INVALID_ARGUMENT);
      return error.metadata.get(FUNK_CODE_KEY)[0] === 'FUNK_INVALID_KV_REQUEST';
    });
  });

  it('continues on another node when its node has stopped', async () => {
    const one = await serve(node.handle);
    const client = connectKv([one.address, node.address]);
    await client.put('moved', '1');
    await one.server.close();
    await client.put('moved', '2');
    assert.equal((await kv.get('moved'))?.version, 2);
    await client.close();
  });

  describe('funkctl kv', () => {
    const ask = (...args: string[]): Promise<Ended> => run(['-e', node.address, ...args]);
    const askHosted = (...args: string[]): Promise<Ended> => runHosted(['-e', node.address, ...args]);

    it('runs put, get, del and cas', async () => {
      const put = await ask('kv', 'put', 'cfg/a', 'x y');
      assert.match(put.out, /^Revision \d+\n$/);
      assert.deepEqual(await ask('kv', 'get', 'cfg/a'), { code: 0, out: 'x y\n', err: '' });
      assert.equal((await askHosted('kv', 'cas', 'cfg/b', '1', '--expect-absent')).code, 0);
      const cas = await ask('kv', 'cas', 'cfg/b', '2', '--expect', '7');
      assert.equal(cas.code, 1);
      assert.match(cas.err, /cfg\/b does not match the expected state: it was last changed in revision \d+/);
      assert.equal((await askHosted('kv', 'get', 'cfg/', '--prefix')).out, 'cfg/a x y\ncfg/b 1\n');
      const json = JSON.parse((await askHosted('--json', 'kv', 'get', 'cfg/b')).out) as {
        kvs: { valueBase64: string }[];
      };
      assert.equal(json.kvs[0]?.valueBase64, Buffer.from(utf8('1')).toString('base64'));
      assert.equal((await ask('kv', 'del', 'cfg/', '--prefix')).out, '2 deleted\n');
      const gone = await askHosted('kv', 'get', 'cfg/a');
      assert.deepEqual([gone.code, gone.out], [1, '']);
      assert.equal((await askHosted('kv', 'cas', 'cfg/b', '2')).code, 2);
    });

    it('writes a multiline or binary value to a pipe unchanged, and stores what follows -- unchanged', async () => {
      for (const value of [Buffer.from('-----BEGIN\r\nabc\n'), Buffer.from([0xff, 0x41, 0xfe])]) {
        const put = start(['-e', node.address, 'kv', 'put', 'file', '-']);
        put.stdin.end(value);
        await once(put, 'close');
        assert.deepEqual(await buffer(start(['-e', node.address, 'kv', 'get', 'file']).stdout), value);
      }
      await askHosted('kv', 'put', '--', 'file', '-z');
      assert.equal((await askHosted('kv', 'get', 'file')).out, '-z\n');
    });

    it('deletes by an empty prefix only with --all', async () => {
      await askHosted('kv', 'put', 'kept', '1');
      const refused = await askHosted('kv', 'del', '', '--prefix');
      assert.deepEqual([refused.code, /add --all/.test(refused.err)], [2, true]);
      assert.equal((await askHosted('kv', 'get', 'kept')).out, '1\n');
      assert.equal((await askHosted('kv', 'del', '', '--prefix', '--all')).code, 0);
      assert.equal((await askHosted('kv', 'list')).out, '');
    });

    it('lists keys, and accepts set, delete and rm as aliases', async () => {
      for (const key of ['list/a', 'list/b', 'other']) assert.equal((await askHosted('kv', 'set', key, 'x')).code, 0);
      assert.deepEqual(await askHosted('kv', 'list', 'list/'), { code: 0, out: 'list/a\nlist/b\n', err: '' });
      assert.match((await askHosted('kv', 'ls')).out, /^list\/a\nlist\/b\n(?:.*\n)*other$/m);
      assert.equal((await askHosted('kv', 'delete', 'list/', '--prefix')).out, '2 deleted\n');
      assert.equal((await askHosted('kv', 'rm', 'other')).out, '1 deleted\n');
      assert.deepEqual(await askHosted('kv', 'list', 'list/'), { code: 0, out: '', err: '' });
    });

    it('exits with 4 instead of 1 when the outcome of a write is unknown', async () => {
      const lossy = await serve(new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' })));
      lossy.handle.answers.kv = (input) => {
        if (input.request.kind === 'mutate') throw new OutcomeUnknownError('leadership was lost');
        return node.handle.kv(input.request);
      };
      for (const verb of [
        ['put', 'a', '1'],
        ['del', 'a'],
        ['cas', 'a', '1', '--expect-absent'],
      ]) {
        const { code, out, err } = await runHosted(['-e', lossy.address, '--timeout', '300ms', 'kv', ...verb]);
        assert.deepEqual([code, out], [4, ''], verb.join(' '));
        assert.match(err, /read the key before writing again/);
      }
      await lossy.server.close();
    });
  });
});

interface Pair {
  readonly value: Buffer;
}

async function unary(address: string): Promise<{
  put: (request: object) => Promise<{ readonly prevKv: Pair | null }>;
  range: (request: object) => Promise<{ readonly kvs: readonly Pair[] }>;
}> {
  const { Put, Range } = loadProtos().kv;
  const client = new Client(address, credentials.createInsecure());
  after(() => client.close());
  const call =
    <Answer>({ path, requestSerialize, responseDeserialize }: typeof Put | typeof Range) =>
    (request: object): Promise<Answer> =>
      new Promise((resolve, reject) =>
        client.makeUnaryRequest(path, requestSerialize, responseDeserialize as never, request, (error, answer) =>
          error === null ? resolve(answer as Answer) : reject(error),
        ),
      );
  return { put: call(Put), range: call(Range) };
}
