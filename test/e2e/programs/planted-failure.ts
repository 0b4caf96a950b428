/**
 * A module that is preloaded into a node with `--import`. On SIGURG, it causes the failure named by PLANTED_FAILURE.
 */
import { openSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';

function exhaustDescriptors(): void {
  try {
    for (let count = 0; count < 1_024; count++) openSync('/dev/null', 'r');
  } catch {
    // No descriptors are left.
  }
}

if (isMainThread)
  process.on('SIGURG', () => {
    const failure = process.env['PLANTED_FAILURE'];
    if (failure === 'exception') throw new TypeError('a planted mistake');
    if (failure === 'rejection') void Promise.reject(new TypeError('a planted mistake'));
    if (failure === 'descriptors') setInterval(exhaustDescriptors, 1);
  });
