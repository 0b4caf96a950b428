/**
 * Replaces `node:test` in a copy of the tests. It collects the tests so that a trial can run them one by one and stop
 * at the first failure.
 */

export interface Collected {
  readonly name: string;
  readonly run: () => unknown;
}

const collected: Collected[] = [];
const context = { diagnostic: (): void => undefined };

/** Returns the tests collected since the last call. */
export function takeCollected(): Collected[] {
  return collected.splice(0);
}

export function describe(_name: string, body: () => void): void {
  body();
}

export function it(name: string, body: (t: typeof context) => unknown): void {
  collected.push({ name, run: () => body(context) });
}
