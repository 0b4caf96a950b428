import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { applicationErrorReporter } from '../../src/api/application-errors.ts';

it('prints an escaped error if onError fails and nothing listens for warnings', async (t) => {
  t.mock.method(process, 'listenerCount', () => 0);
  const { mock } = t.mock.method(console, 'error', () => undefined);
  const onError = (): never => assert.fail('the webhook is down');
  applicationErrorReporter('shop', onError, { mustPrint: true })(new Error('bad\n\u001b[2Jforged'), 'a timer');
  await nextTurn();
  const [original, failure] = mock.calls.map((call) => String(call.arguments[1]));
  assert.match(original ?? '', /^shop: a timer failed: Error: bad[^\n]+forged$/);
  assert.ok(!original?.includes('\u001b'));
  assert.match(failure ?? '', /^shop: onError failed: .*the webhook is down/);
});
