/**
 * Runs several test files one after another, so that their modules are loaded and optimized only once. Each file
 * becomes a suite, which confines its hooks. The next file starts when a process of its own would have exited.
 */
import { once } from 'node:events';
import { describe, it, mock } from 'node:test';
import { pathToFileURL } from 'node:url';
import { cpuMs, END_OF_FILE, prepareFile } from './test-process.ts';

const IDLE_MS_MAX = 30_000;

function fail(...problems: unknown[]): never {
  console.error(...problems);
  process.exit(1);
}

/** Resolves when nothing keeps the process alive. This is hidden from node:test, which would end its report. */
async function untilIdle(): Promise<void> {
  const listeners = process.listeners('beforeExit');
  process.removeAllListeners('beforeExit');
  const deadline = setTimeout(
    () => fail('the file left something open:', process.getActiveResourcesInfo()),
    IDLE_MS_MAX,
  );
  deadline.unref();
  await once(process, 'beforeExit');
  clearTimeout(deadline);
  await new Promise(setImmediate);
  for (const listener of listeners) process.on('beforeExit', listener);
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
      if (problems.length > 0) fail(...problems);
      context.diagnostic(`cpu_ms ${cpuMs()}`);
      resolve();
    });
  });
  for (const name of Object.keys(process.env)) if (!(name in environment)) delete process.env[name];
  Object.assign(process.env, environment);
  // The report must be written before the next file can crash the process.
  await untilIdle();
}
