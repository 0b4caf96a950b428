/** Saves the output of the processes that tests start, so that a failure can be investigated afterwards. */
import { randomUUID } from 'node:crypto';
import { appendFileSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';

const NAME_LENGTH_MAX = 60;

export type ProcessLog = (text: string) => void;

/**
 * Starts a file in the directory named by `FUNK_TEST_LOGS`, if that is set, and returns a function that appends to
 * it. Writes are synchronous, so the file is complete even if the test process is killed.
 */
export function openProcessLog(name: string, command: readonly string[]): ProcessLog {
  const directory = process.env['FUNK_TEST_LOGS'] ?? '';
  if (directory === '') return () => undefined;
  const time = new Date().toISOString().replace(/[-:]/gu, '');
  const label = name.replace(/[^\w.-]+/gu, '_').slice(0, NAME_LENGTH_MAX);
  const file = join(directory, `${time}-${label}-${randomUUID().slice(0, 8)}.log`);
  const append: ProcessLog = (text) => ignoreFailure(() => appendFileSync(file, text));
  ignoreFailure(() => mkdirSync(directory, { recursive: true }));
  append(`$ ${formatCommand(command)}\n`);
  return append;
}

/** Quotes the words as a shell requires. */
export function formatCommand(words: readonly string[]): string {
  return words.map((word) => (/^[\w./:=,@+-]+$/u.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`)).join(' ');
}

function ignoreFailure(write: () => void): void {
  try {
    write();
  } catch {
    // A log that cannot be written must not change the result of a test.
  }
}
