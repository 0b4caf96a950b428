/** Helpers and a scenario for tests of observers that resume. */
import assert from 'node:assert/strict';
import type { Coordination, ObservedChange } from '../../src/recipes.ts';

/** Writes the keys in one transaction. `null` deletes a key. */
export function write(shared: Coordination, keys: Readonly<Record<string, string | null>>): Promise<void> {
  return shared.transaction((tx) => {
    for (const [key, text] of Object.entries(keys))
      if (text === null) tx.delete(key);
      else tx.put(key, text);
  });
}

/** Returns the first changes of a new observer. */
export async function take(
  shared: Coordination,
  count: number,
  from?: string | number,
  prefix = 'c/',
): Promise<ObservedChange[]> {
  const changes: ObservedChange[] = [];
  for await (const change of shared.observe(prefix, { from, signal: AbortSignal.timeout(60_000) }))
    if (changes.push(change) === count) break;
  return changes;
}

export function shown(changes: readonly (ObservedChange | void)[]): string[] {
  return changes.map((change) => {
    if (change === undefined) return 'done';
    if (change.kind === 'put') return `put ${change.entry.keyText}=${change.entry.text}`;
    if (change.kind === 'delete') return `delete ${change.keyText}`;
    if (change.kind === 'compacted') return 'compacted';
    return ['list', ...change.entries.map(({ keyText, text }) => `${keyText}=${text}`)].join(' ');
  });
}

/** Checks that an observer can resume wherever a live observer might have stopped. */
export async function checkResuming(shared: Coordination): Promise<void> {
  await write(shared, { 'c/old': '0' });
  const observer = shared.observe('c/');
  const live = [(await observer.next()).value as ObservedChange];
  await write(shared, { 'c/z': '1' });
  const second = observer.next();
  live.push((await second).value as ObservedChange);
  await write(shared, { other: '2' });
  await write(shared, { 'c/z': '3', 'c/old': null, elsewhere: '3', 'c/a': '3' });
  await write(shared, { 'c/a': null, 'c/z': null });
  await write(shared, { 'c/a': '5' });
  const expected = ['put c/z=1', 'put c/z=3', 'delete c/old', 'put c/a=3', 'delete c/a', 'delete c/z', 'put c/a=5'];
  for await (const change of observer) if (live.push(change) > expected.length) break;
  assert.deepEqual(shown(live), ['list c/old=0', ...expected]);

  for (const [at, { position }] of live.slice(0, -1).entries())
    assert.deepEqual(await take(shared, expected.length - at, position), live.slice(at + 1), position);
  for (const { revision } of live.slice(1)) {
    const rest = live.filter((change) => change.revision >= revision);
    assert.deepEqual(await take(shared, rest.length, revision), rest, `revision ${revision}`);
  }

  const last = live.at(-1) as ObservedChange;
  const waiting = [last.position, last.revision + 1].map((from) => take(shared, 1, from));
  await write(shared, { 'c/b': '6' });
  assert.deepEqual((await Promise.all(waiting)).map(shown), [['put c/b=6'], ['put c/b=6']]);
  assert.deepEqual(shown(await take(shared, 2, last.revision + 1_000)), ['compacted', 'list c/a=5 c/b=6']);
}
