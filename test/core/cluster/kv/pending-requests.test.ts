import assert from 'node:assert/strict';
import { it } from 'node:test';
import { PendingRequests } from '../../../../src/core/cluster/kv/pending-requests.ts';
import { Auth } from '../../../../src/core/kv/auth.ts';
import type { MemberId } from '../../../../src/model/ids.ts';
import type { PeerMessage } from '../../../../src/wire/peer/peer-message.ts';
import { fakeContext } from '../fake-context.ts';

it('a node without a replica receives the list of users without their passwords', () => {
  const sent: PeerMessage[] = [];
  const router = {
    send: (_to: MemberId, message: PeerMessage): void => void sent.push(message),
    periodicMode: () => undefined,
  };
  const pending = new PendingRequests(fakeContext({ router }));
  const store = new Auth();
  store.apply({ kind: 'addUser', user: 'ann', passwordHash: '$scrypt$secret' });
  const answer = { kind: 'done', revision: 1, result: { kind: 'auth', auth: store.view } } as const;
  for (const hidesPasswords of [true, false])
    pending.respondUncounted(
      { kind: 'peer', from: `n${Number(hidesPasswords)}` as MemberId, id: 1, hidesPasswords },
      answer,
    );
  pending.flush(0, []);
  const told = sent.map((message) => JSON.stringify(message));
  assert.deepEqual(
    [told.map((text) => text.includes('ann')), told.map((text) => text.includes('secret'))],
    [
      [true, true],
      [false, true],
    ],
  );
});
