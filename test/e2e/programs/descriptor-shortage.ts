/**
 * A module that is preloaded into a node with `--import` and `--expose-gc`. On SIGURG, it takes all free file
 * descriptors for a few seconds, as a burst of work in an application would, and collects garbage in the meantime.
 */
import assert from 'node:assert/strict';
import { closeSync, openSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { isMainThread } from 'node:worker_threads';

/** Long enough for the node's periodic checks to run. */
const SHORTAGE_SECONDS = 3;

async function causeShortage(): Promise<void> {
  const collectGarbage = globalThis.gc ?? assert.fail('--expose-gc is not set');
  const held: number[] = [];
  let cause: string | undefined;
  const timer = setInterval(() => {
    try {
      while (held.length < 1_024) held.push(openSync('/dev/null', 'r'));
    } catch (error) {
      cause = (error as NodeJS.ErrnoException).code;
    }
  }, 1);
  for (let second = 0; second < SHORTAGE_SECONDS; second++) {
    await sleep(1_000);
    collectGarbage();
  }
  clearInterval(timer);
  for (const descriptor of held) closeSync(descriptor);
  console.error(JSON.stringify({ event: 'shortageEnded', cause }));
}

if (isMainThread) process.on('SIGURG', () => void causeShortage());
