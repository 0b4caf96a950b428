/**
 * Runs several test files one after another, so that their modules are loaded and optimized only once. Each file
 * becomes a suite, which confines its hooks. The next file starts when a process of its own would have exited.
 */
import { describe, it, mock } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { cpuMs, END_OF_FILE, prepareFile } from './test-process.ts';

const IDLE_MS_MAX = 10_000;
const POLL_MS = 2;

/** Returns what keeps the process alive, apart from its standard streams. */
function activeResources(): string[] {
  return process.getActiveResourcesInfo().filter((type) => type !== 'PipeWrap');
}

async function untilIdle(): Promise<void> {
  const deadline = performance.now() + IDLE_MS_MAX;
  do {
    await sleep(POLL_MS);
    // The timer counts as active until its callback has returned.
    await new Promise(setImmediate);
  } while (activeResources().length > 0 && performance.now() < deadline);
}

export async function runInTurn(files: readonly string[]): Promise<void> {
  // Source maps make loading and errors expensive. The replay of a failed file has them.
  process.setSourceMapsEnabled(false);
  // node:test reports an error that follows the end of its test only when the process exits.
  const problems: unknown[] = [];
  process.on('uncaughtException', (error) => problems.push(error));
  process.on('unhandledRejection', (error) => problems.push(error));
  for (const file of files) await runAsSuite(file, problems);
}

async function runAsSuite(file: string, problems: unknown[]): Promise<void> {
  const environment = { ...process.env };
  await prepareFile(file);
  describe(file, async () => {
    await import(pathToFileURL(file).href);
  });
  await new Promise<void>((resolve) => {
    it(END_OF_FILE, async (context) => {
      mock.reset();
      await untilIdle();
      if (activeResources().length > 0) problems.push(`the file left these open: ${activeResources().join(', ')}`);
      if (problems.length > 0) {
        console.error(...problems);
        process.exit(1);
      }
      context.diagnostic(`cpu_ms ${cpuMs()}`);
      resolve();
    });
  });
  for (const name of Object.keys(process.env)) if (!(name in environment)) delete process.env[name];
  Object.assign(process.env, environment);
  // The report must be written before the next file can crash the process.
  await untilIdle();
}
