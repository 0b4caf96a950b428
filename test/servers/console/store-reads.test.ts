/** Tests the store data that is returned to the console page. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { listKeysForPage } from '../../../src/servers/console/store-reads.ts';
import { AUTH_ERRORS } from '../../../src/wire/kv/auth-errors.ts';
import { FakeAuthStore } from '../management/fake-auth-store.ts';

it('explains how to get access when the user may not read keys', async () => {
  const store = new FakeAuthStore();
  store.submit = (_, answered) => answered({ kind: 'refused', code: 'INVALID', reason: AUTH_ERRORS.permissionDenied });
  await assert.rejects(listKeysForPage(store, '', 10), /None of your roles grants access to .* funkctl role grant/);
});
