/** Lets a file have a cheap case in the gate, and its slow ones in the soak. */
import { it } from 'node:test';
import { IS_SOAK } from '../budget.ts';

/** The gate does not report such a test as skipped, because a skip means that something is missing on the machine. */
export function itInSoak(title: string, test: () => void | Promise<void>): void {
  if (IS_SOAK) it(title, test);
}
