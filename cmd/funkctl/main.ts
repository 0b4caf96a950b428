#!/usr/bin/env node
/** Runs the `funkctl` program, and sets its exit code. */
import { CommanderError } from 'commander';
import { THREAD } from '../../src/io/platform/own-thread.ts';
import { errorMessage } from '../../src/model/text/error-text.ts';
import { printProblem } from '../terminal.ts';
import { EXIT_DONE, EXIT_UNKNOWN, EXIT_USAGE, exitCodeOf } from './exit-codes.ts';
import { normalizeSwitches } from './options.ts';
import { program } from './program.ts';

async function main(): Promise<void> {
  // When the output is piped, the reading process may exit first (`funkctl watch | head`).
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code === 'EPIPE') process.exit(EXIT_DONE);
    throw error;
  });
  process.exitCode = await run();
  // Exit explicitly, because a pending connection attempt would keep the process running.
  process.stdout.write('', () => process.exit());
}

/** Runs the command and resolves with the exit code. */
async function run(): Promise<number> {
  try {
    await program().parseAsync(normalizeSwitches(process.argv.slice(2)), { from: 'user' });
    return EXIT_DONE;
  } catch (error) {
    if (error instanceof CommanderError) {
      if (error.exitCode === 0 || error.exitCode === EXIT_UNKNOWN) return error.exitCode;
      return EXIT_USAGE;
    }
    const text = errorMessage(error);
    // A command that has already printed its result throws an error with an empty message, just to set the exit code.
    if (text !== '') printProblem(`funkctl: ${text}`);
    return exitCodeOf(error);
  }
}

THREAD.isOwn = true;
await main();
