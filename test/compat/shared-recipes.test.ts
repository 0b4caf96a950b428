/**
 * Tests that processes of the oldest peer and of this version can share a lock, a counter and a queue. They append
 * to one file, so the operating system records the order of events.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { E2E_TIMEOUT_MS } from '../e2e/support/node-process.ts';
import { SpawnedProcess } from '../support/spawned-process.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import { ROOT } from '../tools/source-tree.ts';
import { OLDEST_PEER, releasedBuildOrSkip } from './released-build.ts';

const PROGRAM = fileURLToPath(new URL('programs/sharing.js', import.meta.url));
const NAMES = ['embedded', 'released', 'remote'];
const EVENTS_MIN = 100;

interface Entry {
  readonly name: string;
  readonly event: string;
  readonly value: string;
}

function readHistory(file: string, ...events: readonly string[]): Entry[] {
  const lines = readFileSync(file, 'utf8').split('\n').slice(0, -1);
  return lines
    .map((line) => line.split(' '))
    .map(([name = '', event = '', value = '']) => ({ name, event, value }))
    .filter(({ event }) => events.includes(event));
}

function findLaggard(file: string): string | undefined {
  for (const event of ['enter', 'sum', 'put', 'job']) {
    const entries = readHistory(file, event);
    const laggard = NAMES.find((name) => entries.filter((entry) => entry.name === name).length < EVENTS_MIN);
    if (laggard !== undefined) return `${laggard} has recorded "${event}" fewer than ${EVENTS_MIN} times`;
  }
  return undefined;
}

function checkLock(entries: readonly Entry[]): void {
  for (const [at, entry] of entries.entries()) {
    const previous = entries[at - 1];
    if (at % 2 === 1) assert.deepEqual(entry, { ...previous, event: 'exit' }, 'two processes held the lock');
    else assert.ok(Number(entry.value) > Number(previous?.value ?? 0), `the token ${entry.value} has not risen`);
  }
}

for (const server of ['this version', 'the oldest peer'])
  it(`both versions share a lock, a counter and a queue on a node of ${server}`, async (test) => {
    const released = releasedBuildOrSkip(test, OLDEST_PEER);
    if (released === undefined) return;
    const file = join(tempDir('sharing'), 'history');
    const start = (root: string, name: string, ...endpoint: readonly string[]): SpawnedProcess =>
      new SpawnedProcess(process.execPath, [PROGRAM, root, name, file, ...endpoint], { name, stdin: 'pipe' });
    await using embedded = start(server === 'this version' ? ROOT : released.root, 'embedded');
    const endpoint = await embedded.waitUntil('its endpoint', () => /endpoint (\S+)\n/.exec(embedded.out)?.[1]);
    await using older = start(released.root, 'released', endpoint);
    await using remote = start(ROOT, 'remote', endpoint);
    const all = [embedded, older, remote];
    const untilPrinted = (word: string): Promise<unknown> =>
      Promise.all(all.map((one) => one.waitUntil(word, () => one.out.includes(word) || undefined, E2E_TIMEOUT_MS)));
    const valuesOf = (event: string): string[] => readHistory(file, event).map(({ value }) => value);

    await untilPrinted('ready');
    for (const one of all) one.write('start\n');
    await until('every process has made progress', () => findLaggard(file) ?? true, E2E_TIMEOUT_MS);
    for (const one of all) one.write('stop\n');
    await untilPrinted('finished');
    const items = valuesOf('put');
    await until('the queue is drained', () => valuesOf('job').length >= items.length, E2E_TIMEOUT_MS);

    checkLock(readHistory(file, 'enter', 'exit'));
    const sums = valuesOf('sum').map(Number);
    assert.deepEqual(
      sums.toSorted((a, b) => a - b),
      sums.map((_, at) => at + 1),
    );
    assert.deepEqual(valuesOf('job').sort(), items.sort());
  });
