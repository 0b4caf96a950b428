/**
 * Reads tokens and passwords from a prompt or a pipe, never from an argument, which other users could see in the
 * process list.
 */
import { createInterface } from 'node:readline/promises';
import { Writable } from 'node:stream';
import { readUserStream, SECRET_BYTES_MAX } from '../../src/io/user-file.ts';
import { EXIT_USAGE, ExitError } from './exit-codes.ts';

/** Prompts for a secret without echoing the input. */
export async function promptSecret(label: string): Promise<string> {
  const muted = new Writable({ write: (_chunk, _encoding, done) => done() });
  process.stderr.write(`${label}: `);
  const reader = createInterface({ input: process.stdin, output: muted, terminal: true });
  try {
    return await reader.question('');
  } finally {
    reader.close();
    process.stderr.write('\n');
  }
}

/** Returns all of standard input, which may be redirected from a file written by an editor or PowerShell. */
export async function readSecretInput(): Promise<string> {
  const text = await readUserStream(process.stdin, SECRET_BYTES_MAX);
  if (typeof text !== 'string') throw new ExitError(EXIT_USAGE, `standard input ${text.problem}`);
  return text;
}

/** Reads a new password, either by prompting twice or from the first line of stdin. */
export async function newPassword(user: string): Promise<string> {
  const isTyped = process.stdin.isTTY;
  const password = isTyped
    ? await promptSecret(`Password of ${user}`)
    : ((await readSecretInput()).split('\n')[0] ?? '');
  if (password === '') throw new ExitError(EXIT_USAGE, 'the password is empty; nothing was changed');
  if (isTyped && (await promptSecret('Again')) !== password)
    throw new ExitError(EXIT_USAGE, 'the passwords do not match; nothing was changed');
  return password;
}
