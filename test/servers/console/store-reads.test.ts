/** What the page is told of the store. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { tellKeys } from '../../../src/servers/console/store-reads.ts';
import { AUTH_ERRORS } from '../../../src/wire/kv/auth-errors.ts';
import { FakeAuthStore } from '../management/fake-auth-store.ts';

it('tells a reader who may not see keys what to do about it', async () => {
  const store = new FakeAuthStore();
  store.ask = (_, answered) => answered({ kind: 'refused', code: 'INVALID', reason: AUTH_ERRORS.permissionDenied });
  await assert.rejects(tellKeys(store, '', 10), /None of your roles grants access to .* funkctl role grant/);
});
