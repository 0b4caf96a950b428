/** Embeds a node that stops itself. Its arguments are a build, the failure, and what the application does. */
import { renameSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Worker } from 'node:worker_threads';
import type { FunkNodeHooks } from '../../../src/index.ts';
import { importEntry, openBuild } from '../../compat/build.ts';
import { tempDir } from '../../support/temp-dir.ts';

const [root = '', failure = '', application = ''] = process.argv.slice(2);
const { FunkNode } = await importEntry<typeof import('../../../src/index.ts')>(openBuild(root), '.');
const threads: Worker[] = [];
process.on('worker', (thread) => threads.push(thread));

const server = createServer();
if (application !== 'no server') server.listen(0, '127.0.0.1');
const HOOKS: Readonly<Record<string, FunkNodeHooks>> = {
  onFailure: {
    onFailure: async ({ code, exitCode }) => {
      // This outlasts the time after which a failure that nothing handles ends the process.
      await sleep(5_500);
      console.log(code, exitCode);
      server.close();
    },
  },
  'failing onFailure': { onFailure: (error) => Promise.reject(error) },
};
const dataDir = join(tempDir('failing-node'), 'data');
const node = new FunkNode({ bootstrap: true, interface: '127.0.0.1', shards: 8, dataDir }, HOOKS[application]);
node.subscribe((event) => {
  if (event.kind !== 'stopped' || application !== 'listener that exits') return;
  setTimeout(() => {
    console.log('cleaned up');
    process.exit(event.exitCode);
  }, 500);
});
await node.start();
await node.ready();

if (failure === 'disk') renameSync(dataDir, `${dataDir}-lost`);
else if (failure === 'thread') await threads[0]?.terminate();
else await node.stop();
