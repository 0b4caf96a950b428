/** Tests that users' text stays text, and stays short, in warnings and errors. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { InvalidArgumentError } from '../../src/base/arguments.ts';
import { ConfigError } from '../../src/config/config-error.ts';
import { FunkNode } from '../../src/index.ts';
import { errorReporter } from '../../src/recipes/failure-reports.ts';

describe("users' text", () => {
  it('cannot add lines to a warning, or control the terminal', (t) => {
    const { mock } = t.mock.method(process, 'emitWarning', () => undefined);
    errorReporter('queue a\rb')(new Error('no\n    at forged (x.js:1:1)\n\x1b[2Jall is well'));
    const [message, { detail }] = (mock.calls[0] ?? assert.fail()).arguments as unknown as [string, { detail: string }];
    assert.equal(message, 'queue a\\x0db: no\\x0a    at forged (x.js:1:1)\\x0a\\x1b[2Jall is well');
    assert.match(detail, /^(?: {4}at .*\n?)+$/);
    assert.doesNotMatch(detail, /forged/);
  });

  it('cannot add a frame from beyond the part of a message that is printed', (t) => {
    const { mock } = t.mock.method(process, 'emitWarning', () => undefined);
    errorReporter('queue')(new Error(`${'x'.repeat(2_000)}\n    at forged (x.js:1:1)`));
    assert.doesNotMatch(JSON.stringify(mock.calls[0]?.arguments ?? assert.fail()), /forged/);
  });

  it('is shortened in an error, which keeps its reason', () => {
    for (const huge of ['x'.repeat(1_000_000), 'x '.repeat(500_000)]) {
      assert.match(
        new InvalidArgumentError(`${huge} is unknown`).message,
        /^x.{100,700} is unknown$|^x{60}\[.{50} is unknown$|omitted\]x{20} is unknown$/,
      );
      assert.throws(
        () => new FunkNode({ nodeId: huge }),
        (error) => error instanceof ConfigError && (error.message + error.problems.join()).length < 2_000,
      );
    }
  });

  it('is complete in an error that lists many problems', () => {
    const problems = Array.from({ length: 40 }, (_, at) => `option ${at} must be ${'a number '.repeat(10)}`);
    assert.ok(new ConfigError(problems).message.endsWith(problems.join('\n')));
  });
});
