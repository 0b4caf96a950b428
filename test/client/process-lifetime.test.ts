/** Tests that the library neither keeps a program alive nor ends it. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { PeerProcess, runProgram } from '../peers/peer.ts';
import { until } from '../support/until.ts';

/** A server that never accepts a connection. */
const FROZEN_SERVER = `net.createServer().listen({ host: '127.0.0.1', port: 0, backlog: 1 }, function () {
  fs.writeSync(1, this.address().port + '\\n');
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 120_000);
  process.exit();
})`;

async function run(name: string, ...args: readonly string[]): Promise<string[]> {
  const program = fileURLToPath(new URL(`programs/${name}.js`, import.meta.url));
  return (await runProgram(process.execPath, [program, ...args])).trim().split('\n');
}

const fromEachListener = (...reports: string[]): string[] =>
  reports.flatMap((report) => [0, 1, 2, 3].map((at) => `${report} ${at}`));

describe('a program', { concurrency: true }, () => {
  it('exits after it has closed clients that were still connecting', async (t) => {
    const server = new PeerProcess(process.execPath, ['-e', FROZEN_SERVER]);
    t.after(() => server.stop());
    await until('the server listens', () => server.lines.length > 0);
    assert.deepEqual(await run('closing-clients', ...server.lines), ['closed']);
  });

  it('says which listener has ended it', async () => {
    await assert.rejects(run('failing-listeners'), /a listener that was passed to \w+\(\) has failed/);
  });

  it('gets the errors of its listeners in its own handlers, if it has any', async () => {
    assert.deepEqual(
      await run('failing-listeners', 'warning', 'uncaughtException', 'unhandledRejection'),
      fromEachListener('uncaughtException thrown', 'unhandledRejection rejected'),
    );
  });
});
