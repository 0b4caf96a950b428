/** Tests that user-bound sessions work at any log index, because a restored cluster starts above 10^12. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { SessionExpiredError } from '../../../src/api/kv/kv-errors.ts';
import { markedSession, withOwnSession } from '../../../src/servers/management/guarded-kv.ts';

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
