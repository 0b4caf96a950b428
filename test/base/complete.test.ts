/** The compiler is the test here: each `@ts-expect-error` fails the build if its line stops being an error. */
import { describe, it } from 'node:test';
import type { Complete } from '../../src/base/complete.ts';

interface Config {
  readonly retries: number;
  readonly waitMs?: number;
  readonly quotaBytes?: number | undefined;
}

describe('Complete', () => {
  it('requires an optional field unless it is excepted', () => {
    void ({ retries: 1, quotaBytes: 1 } satisfies Complete<Config, 'waitMs'>);
    // @ts-expect-error waitMs is missing
    void ({ retries: 1, quotaBytes: 1 } satisfies Complete<Config>);
    // @ts-expect-error quotaBytes is missing, although it may be undefined
    void ({ retries: 1, waitMs: 1 } satisfies Complete<Config>);
  });

  it('accepts undefined only if the field does, because it would override a default in a spread', () => {
    void ({ retries: 1, waitMs: 1, quotaBytes: undefined } satisfies Complete<Config>);
    // @ts-expect-error waitMs may be absent, but not undefined
    void ({ retries: 1, waitMs: undefined, quotaBytes: 1 } satisfies Complete<Config>);
  });

  it('rejects an exception that is out of date', () => {
    // @ts-expect-error waitMs is set, so it must not be excepted
    void ({ retries: 1, waitMs: 1, quotaBytes: 1 } satisfies Complete<Config, 'waitMs'>);
    // @ts-expect-error Config has no such field
    void ({ retries: 1, waitMs: 1, quotaBytes: 1 } satisfies Complete<Config, 'removed'>);
  });
});
