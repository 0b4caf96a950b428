import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { contained, ContainedFailures, ENTRY_POINTS } from '../../../src/model/node/contained-failures.ts';
import type { Logger } from '../../../src/model/ports/logger.ts';
import { recordFailures } from '../../fake-failures.ts';

function setUp(): { failures: ContainedFailures; lines: Record<string, unknown>[]; clock: { now: number } } {
  const lines: Record<string, unknown>[] = [];
  const logger: Logger = {
    log: (level, event, fields) => lines.push({ level, event, ...fields }),
    child: () => logger,
  };
  const clock = { now: 0 };
  return { failures: new ContainedFailures(logger, () => clock.now), lines, clock };
}

describe('failure containment', () => {
  it('logs the operation and the stack, and counts by entry point', () => {
    const { failures, lines } = setUp();
    const error = new TypeError('x is undefined');
    failures.reporter('console')(error, 'GET /api');
    const text = 'GET /api failed: TypeError: x is undefined';
    assert.deepEqual(lines, [
      { level: 'error', event: 'internalError', text, entryPoint: 'console', stack: error.stack?.replace(/^.*\n/, '') },
    ]);
    assert.deepEqual(
      failures.counts(),
      ENTRY_POINTS.map((name) => [name, name === 'console' ? 1 : 0]),
    );
  });

  it('logs five failures per minute per entry point, and then reports how many it suppressed', () => {
    const { failures, lines, clock } = setUp();
    for (let at = 0; at < 100; at++) failures.reporter('peer')(new Error('bug'), 'frame');
    failures.reporter('gossip')(new Error('bug'), 'packet');
    assert.equal(lines.length, 6);
    clock.now = 60_000;
    failures.reporter('peer')(new Error('bug'), 'frame');
    assert.equal(lines.at(-1)?.['suppressed'], 95);
    assert.equal(new Map(failures.counts()).get('peer'), 101);
  });

  it('accepts any thrown value, and truncates long messages', () => {
    const { failures, lines } = setUp();
    for (const thrown of [Object.create(null), undefined, new Error('x'.repeat(1e6))])
      failures.reporter('file')(thrown, 'read');
    assert.equal(lines.length, 3);
    assert.ok(JSON.stringify(lines).length < 10_000);
  });

  it('catches errors from a callback and from its cleanup', () => {
    const { report, reported } = recordFailures();
    const fail = (message: string): never => {
      throw new Error(message);
    };
    contained(report, 'data', fail, () => fail('cleanup'))('callback');
    assert.deepEqual(
      reported.map(({ error }) => String(error)),
      ['Error: callback', 'Error: cleanup'],
    );
  });
});
