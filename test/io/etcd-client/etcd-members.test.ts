import assert from 'node:assert/strict';
import { it } from 'node:test';
import { credentials } from '@grpc/grpc-js';
import type { EtcdAnswer } from '../../../src/core/etcd-backend/messages.ts';
import { EtcdMembers } from '../../../src/io/etcd-client/etcd-members.ts';
import type { Logger } from '../../../src/model/ports/logger.ts';

const URLS = ['http://127.0.0.1:1', 'http://127.0.0.1:2', 'http://127.0.0.1:3'];
const SILENT: Logger = { log: () => undefined, child: () => SILENT };
const FAILURE: EtcdAnswer = { kind: 'failed', reason: 'gone', isRefused: false };

it('closing the members during a request tries no other member, and still delivers the response', async () => {
  const members = new EtcdMembers(URLS, credentials.createInsecure(), { logger: SILENT, onMoved: () => undefined });
  const asked: ((answer: EtcdAnswer) => void)[] = [];
  const answers: EtcdAnswer[] = [];
  const ask = (): void =>
    members.ask<EtcdAnswer>(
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
