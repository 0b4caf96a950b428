/** Tests that user-bound sessions work at any log index, because a restored cluster starts above 10^12. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { OPEN_ACCESS } from '../../../src/api/access/access-control.ts';
import { SessionExpiredError } from '../../../src/api/kv/kv-errors.ts';
import type { LogIndex } from '../../../src/model/ids.ts';
import type { KvRequest } from '../../../src/model/kv/kv.ts';
import { callKv, markedSession, withOwnSession } from '../../../src/servers/management/guarded-kv.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { certified } from '../access/users.ts';

const keys = [new Uint8Array(32).fill(1)];

for (const index of [7, 2 ** 27 - 1, 2 ** 27, 2_500_000_000_000, 2 ** 43 - 1, 2 ** 43 + 7])
  it(`resolves a session opened at index ${index} only for its owner, even on a node that is behind or ahead`, () => {
    const session = (index % 2 ** 43) * 1_024 + 3;
    const marked = markedSession(session, { name: 'user ann', keys, logIndex: index });
    assert.ok(Number.isSafeInteger(marked));
    const request = { kind: 'closeSession', session: marked } as const;
    for (const logIndex of [index - 5, index, index + 100_000_000]) {
      assert.deepEqual(withOwnSession(request, { name: 'user ann', keys, logIndex }), { ...request, session });
      assert.throws(() => withOwnSession(request, { name: 'user bob', keys, logIndex }), SessionExpiredError);
    }
  });

it('a session works through any voter and the non-member that opened it, also after a key rotation', async () => {
  const index = 2_500_000_000_000;
  const session = index * 1_024 + 3;
  const nodeAt = (appliedIndex: number, gossipKeys: Uint8Array[]) => {
    const handle = new FakeNodeHandle({ ...fakeView({ id: 'n1' }), appliedIndex: appliedIndex as LogIndex });
    handle.answers.kv = () => ({ kind: 'done', revision: 1, result: { kind: 'session', session } });
    const call = (principal: object, request: KvRequest): ReturnType<typeof callKv> => {
      const access = { ...OPEN_ACCESS, isEnforced: true, principalOf: () => principal as never };
      return callKv({ handle, access, issuer: { gossipKeys } as never }, certified('ann'), request, {});
    };
    return { handle, call };
  };
  const nonMember = nodeAt(0, keys);
  const voter = nodeAt(index, [new Uint8Array(32).fill(2), ...keys]);
  for (const [owner, other, name] of [
    [{ user: 'ann' }, { node: 'ann' }, 'node ann'],
    [{ node: 'web' }, { user: 'web' }, 'user web'],
    [{ node: 'web' }, {}, 'node nobody'],
  ] as const) {
    const { result } = await nonMember.call(owner, { kind: 'openSession' });
    assert.ok(result.kind === 'session');
    const close = { kind: 'closeSession', session: result.session } as const;
    for (const { handle, call } of [nonMember, voter]) {
      await call(owner, close);
      const input = handle.calls.at(-1)?.input as { request: unknown };
      assert.deepEqual(input.request, { ...close, session });
      await assert.rejects(call(other, close), {
        message: `session ${close.session} does not belong to ${name}: open a new one`,
      });
    }
  }
});

it('a node without gossip keys leaves session numbers as they are', () => {
  const owner = { name: 'user ann', keys: [], logIndex: 7 };
  const request = { kind: 'closeSession', session: 7_171 } as const;
  assert.deepEqual([markedSession(7_171, owner), withOwnSession(request, owner)], [7_171, request]);
});
