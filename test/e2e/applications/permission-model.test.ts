/** Under the Node.js permission model, an embedded node runs, or its program catches an error that names the remedy. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { tempDir } from '../../support/temp-dir.ts';
import { E2E_TIMEOUT_MS } from '../support/node-process.ts';

const PROGRAM = fileURLToPath(new URL('../programs/permitted-application.js', import.meta.url));
const LEAST = ['--permission', '--allow-fs-read=*'];
/** The flags in docs/reference/library.md. */
const DOCUMENTED = [...LEAST, '--allow-worker', '--allow-net'];
const ALL = [...DOCUMENTED, '--allow-fs-write=*'];
const RAN = /^ran$/m;
const NO_SYNC = /^caught: data directory .* disables fsync, .* on the command line/m;

/** Rejects if the process does not exit with 0. */
async function run(flags: readonly string[], options: object, env: object = {}): Promise<string> {
  const args = [...flags, PROGRAM, JSON.stringify(options)];
  const limits = { env: { ...process.env, ...env }, timeout: E2E_TIMEOUT_MS };
  return (await promisify(execFile)(process.execPath, args, limits)).stdout;
}

it('runs with entities and a data directory, and refuses that directory wherever it could not sync it', async () => {
  const dataDir = tempDir('permitted');
  assert.match(await run(DOCUMENTED, { dataDir, hasEntities: true }), RAN);
  assert.match(await run(ALL, { dataDir, thread: 'caller' }), NO_SYNC);
  assert.match(await run([], { dataDir }, { NODE_OPTIONS: ALL.join(' ') }), NO_SYNC);
});

it('names a missing flag', async () => {
  const inMemory = true;
  assert.match(await run(LEAST, { inMemory }), /^caught: .*--allow-worker/m);
  for (const options of [{ hasEntities: true }, { thread: 'caller' }])
    assert.match(await run([...LEAST, '--allow-worker'], { inMemory, ...options }), /^caught: .*--allow-net/m);
});

it('needs no flag for an audit', async () => {
  assert.match(await run(['--permission-audit'], { inMemory: true, hasEntities: true }), RAN);
});
