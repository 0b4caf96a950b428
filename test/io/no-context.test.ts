/** Tests `withoutContext` with both of Node.js's implementations of `AsyncLocalStorage`. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { it } from 'node:test';

const PROGRAM = `
  import { AsyncLocalStorage } from 'node:async_hooks';
  const storage = new AsyncLocalStorage();
  const { withoutContext } = await storage.run('loader', () => import(process.argv[1]));
  const read = async () => [storage.getStore(), await new Promise(setImmediate).then(() => storage.getStore())];
  withoutContext(() => storage.enterWith('earlier'));
  console.log(JSON.stringify(await storage.run('request', () => Promise.all([withoutContext(read), read()]))));
`;

for (const flags of [[], ['--no-async-context-frame']])
  it(`withoutContext drops the context of its caller and of the request that loaded it ${flags}`, () => {
    const module = new URL('../../src/io/no-context.js', import.meta.url).href;
    const args = [...flags, '--input-type=module', '--eval', PROGRAM, module];
    const output = execFileSync(process.execPath, args, { encoding: 'utf8', timeout: 30_000 });
    assert.deepEqual(JSON.parse(output), [
      [null, null],
      ['request', 'request'],
    ]);
  });
