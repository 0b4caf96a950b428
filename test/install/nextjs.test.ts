/** Runs the manual's pattern for Next.js from the installed tarball, in a production build and with hot reload. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { skipWithoutNamespaces } from '../e2e/support/network-namespaces.ts';
import { runProgram } from '../peers/peer.ts';
import { ROOT } from '../tools/source-tree.ts';
import { scratchDirectory, writeFiles } from './example-application.ts';
import { createPackedProject } from './packed-project.ts';

const PROGRAM = fileURLToPath(new URL('./programs/nextjs-visitor.js', import.meta.url));
const HEAD = `import { app, Counter } from '../../lib/entities.js';\nexport const dynamic = 'force-dynamic';\n`;

it('entities in Next.js have one node and one runtime, and run edited code', {
  skip: skipWithoutNamespaces(),
}, async () => {
  const project = join(scratchDirectory(), 'nextjs');
  const manual = readFileSync(join(ROOT, 'docs/guides/local-development.md'), 'utf8');
  const module = /```js\n(\/\/ lib\/entities\.js.*?)```/s.exec(manual)?.[1] ?? assert.fail('the manual has no pattern');
  createPackedProject(project, ['--ignore-scripts', 'next@16.5.3', 'react@19.2.0', 'react-dom@19.2.0']);
  writeFiles(project, {
    'lib/entities.js': module.replace('zeroconf: true', "zeroconf: true, interface: '127.0.0.1'"),
    'app/layout.js': 'export default ({ children }) => <html><body>{children}</body></html>;',
    'app/add/route.js': `${HEAD}export const GET = async () => new Response('count=' + await app.get(Counter, 'a').add(1));`,
    'app/show/page.js': `${HEAD}export default async () => <p>{'count=' + await app.get(Counter, 'a').add(0)}</p>;`,
  });
  // Next.js checks for updates, so it gets a network that has only loopback.
  const isolated = ['--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh'];
  assert.equal(await runProgram('unshare', [...isolated, process.execPath, PROGRAM, project], 900_000), 'passed\n');
});
