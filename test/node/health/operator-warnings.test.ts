/** Tests which log lines become process warnings when an application has no logger. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { processWarningLogger } from '../../../src/node/library/operator-warnings.ts';

it('each condition becomes one process warning, even if its amounts change', (test) => {
  const emit = test.mock.method(process, 'emitWarning', () => undefined);
  const logger = processWarningLogger().child('any');
  const distinct = ['node-1 failed 3 times in 1.5s', 'node-2 failed 3 times in 1.5s', 'at 10.0.0.1:1', 'at 10.0.0.2:1'];
  for (const text of [...distinct, ...distinct, 'node-1 failed 40 times in 2m03s']) logger.log('warn', 'a', { text });
  logger.log('info', 'a', { text: 'routine' });
  logger.log('warn', 'httpGarbage', { reason: 'malformed' });
  assert.deepEqual(
    emit.mock.calls.map((call) => call.arguments[0]),
    distinct,
  );
});

it('a flood of one kind of warning does not hide another kind', (test) => {
  const emit = test.mock.method(process, 'emitWarning', () => undefined);
  const logger = processWarningLogger();
  for (let at = 0; at < 1_000; at++) logger.log('error', 'acquire', { text: `error-${at}` });
  logger.log('warn', 'clusterConflict', { text: 'this cluster has stopped' });
  assert.equal(emit.mock.callCount(), 33);
});

it('work that a requested stop interrupts causes no warning', (test) => {
  const emit = test.mock.method(process, 'emitWarning', () => undefined);
  const logger = processWarningLogger(AbortSignal.abort());
  logger.log('warn', 'security', { text: 'the cluster is not secured yet: the node has stopped' });
  logger.log('error', 'release', { text: 'the hook threw' });
  logger.log('warn', 'stopped', { text: 'no spare took over' });
  assert.deepEqual(
    emit.mock.calls.map((call) => call.arguments[0]),
    ['the hook threw', 'no spare took over'],
  );
});
