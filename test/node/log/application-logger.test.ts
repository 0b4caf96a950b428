/** Tests the adapters for an application's logger. `embedded-log.test.ts` uses them with a running node. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { FunkNode } from '../../../src/index.ts';
import { adaptLogger } from '../../../src/node/log/application-logger.ts';

it("accepts NestJS's logger, which has log() in place of info()", () => {
  const lines: string[] = [];
  const method = (name: string) => (line: string) => void lines.push(`${name} ${line}`);
  const logger = { debug: method('debug'), log: method('log'), warn: method('warn'), error: method('error') };
  assert.doesNotThrow(() => new FunkNode({ interface: '127.0.0.1', inMemory: true }, { logger }));
  for (const level of ['debug', 'info', 'warn'] as const) adaptLogger(logger, () => 'info').log(level, 'ready', {});
  assert.deepEqual(lines, ['log funknode: ready', 'warn funknode: ready']);
});
