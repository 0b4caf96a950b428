import assert from 'node:assert/strict';
import { it } from 'node:test';
import { credentials } from '@grpc/grpc-js';
import type { EtcdResponse } from '../../../src/core/etcd-backend/messages.ts';
import { EtcdMembers } from '../../../src/io/etcd-client/etcd-members.ts';
import { type CallResult, callEtcd, RPC } from '../../../src/io/etcd-client/etcd-rpc.ts';
import type { Logger } from '../../../src/model/ports/logger.ts';
import { FakeEtcdMember } from './fake-etcd-member.ts';

const URLS = ['http://127.0.0.1:1', 'http://127.0.0.1:2', 'http://127.0.0.1:3'];
const SILENT: Logger = { log: () => undefined, child: () => SILENT };
const FAILURE: EtcdResponse = { kind: 'failed', reason: 'gone', isRefused: false };

it('closing the members during a request tries no other member, and still delivers the response', async () => {
  const members = new EtcdMembers(URLS, credentials.createInsecure(), { logger: SILENT, onMoved: () => undefined });
  const asked: ((answer: EtcdResponse) => void)[] = [];
  const answers: EtcdResponse[] = [];
  const ask = (): void =>
    members.call<EtcdResponse>(
      { hedgeMs: 0, limitMs: 60_000 },
      (_member, _deadline, onEnd) => void asked.push(onEnd),
      (answer) => answers.push(answer),
    );
  ask();
  members[Symbol.dispose]();
  await new Promise((resolve) => {
    setTimeout(resolve, 20);
  });
  assert.equal(asked.length, 1);
  asked[0]?.(FAILURE);
  ask();
  assert.equal(asked.length, 1);
  const closed = { kind: 'failed', reason: 'the client is closed', isRefused: false };
  assert.deepEqual(answers, [closed, closed]);
});

it('connects again when its only endpoint is silent, because a load balancer may have lost its server', async () => {
  await using etcd = await FakeEtcdMember.start(1);
  using members = new EtcdMembers([etcd.url], credentials.createInsecure(), {
    logger: SILENT,
    onMoved: () => undefined,
  });
  const read = (limitMs: number): Promise<CallResult<typeof RPC.range>> =>
    new Promise((resolve) => {
      members.call<CallResult<typeof RPC.range>>(
        { hedgeMs: limitMs, limitMs },
        ({ brief }, deadline, onEnd) => void callEtcd(brief, RPC.range, {}, { deadline }, onEnd),
        resolve,
      );
    });
  assert.equal((await read(60_000)).kind, 'response');
  const connection = members.current.brief;
  // Two requests go unanswered, because the end of the last response may arrive during the first.
  for (let count = 0; count < 2; count++)
    await new Promise((resolve) => {
      members.call<EtcdResponse>(
        { hedgeMs: 60_000, limitMs: 60_000 },
        (_member, _deadline, onEnd) => void setTimeout(onEnd, 1_100, FAILURE),
        resolve,
      );
    });
  assert.ok(members.current.brief !== connection);
  assert.equal((await read(60_000)).kind, 'response');
});

it('keeps the connection for watches when one of several endpoints is silent', async (t) => {
  using members = new EtcdMembers(['http://127.0.0.1:1', 'http://127.0.0.1:2'], credentials.createInsecure(), {
    logger: SILENT,
    onMoved: () => undefined,
  });
  const { current } = members;
  const { brief, bulk } = current;
  t.mock.getter(brief, 'bytesRead', () => 100);
  await new Promise((resolve) => {
    members.call<EtcdResponse>(
      { hedgeMs: 60_000, limitMs: 60_000 },
      (member, _deadline, onEnd) => void setTimeout(onEnd, member === current ? 1_100 : 0, FAILURE),
      resolve,
    );
  });
  assert.deepEqual([current.brief === brief, current.bulk === bulk], [false, true]);
});
