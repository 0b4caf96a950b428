/**
 * Tests the installed package under pm2 in cluster mode, with `{ zeroconf: true }` and no signal handler, and as
 * several separate programs. Everything runs in a network namespace.
 */
import assert from 'node:assert/strict';
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { availableParallelism, loadavg } from 'node:os';
import { join } from 'node:path';
import { before, describe, it } from 'node:test';
import { promisify } from 'node:util';
import { Namespaces, namespaceOf, skipWithoutNamespaces } from '../e2e/support/network-namespaces.ts';
import { E2E_TIMEOUT_MS } from '../e2e/support/node-process.ts';
import { TickingWorkers } from '../e2e/support/ticking-workers.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import { ROOT } from '../tools/source-tree.ts';
import { createPackedProject } from './packed-project.ts';

const PM2 = 'pm2@7.0.4';
/** Disables all update checks and the agent for pm2's monitoring service. */
const OFFLINE = { PM2_DISCRETE_MODE: 'true', PM2_DISABLE_VERSION_CHECK: 'true', PM2_NO_INTERACTION: 'true' };
/**
 * Most of a gap is CPU time spent starting workers, so the limit is scaled up when there are more runnable processes
 * than cores.
 */
const GAP_MS_MAX = 10_000;

describe('several processes of the installed package', { skip: skipWithoutNamespaces() }, () => {
  let project = '';
  before(() => {
    project = tempDir('pm2');
    createPackedProject(project, [PM2]);
  });

  it('keep their data when three funknode programs are killed and one is started', async () => {
    using network = new Namespaces(1);
    const inNamespace = ['netns', 'exec', namespaceOf(network.prefix, 1), process.execPath];
    const options = { cwd: project, env: { ...process.env, XDG_STATE_HOME: join(project, 'programs') } };
    const args = [...inNamespace, 'node_modules/.bin/funknode', '--zeroconf', '--interface', '127.0.0.1'];
    const start = (): ChildProcess => spawn('ip', args, { ...options, stdio: 'ignore' });
    const awaitOutput = async (expected: RegExp, ...words: readonly string[]): Promise<void> => {
      const command = [...inNamespace, 'node_modules/.bin/funkctl', '--interface', '127.0.0.1', ...words];
      const check = async (): Promise<true | string> => {
        const output = await promisify(execFile)('ip', command, options).then(({ stdout }) => stdout, String);
        return expected.test(output) || output;
      };
      await until(`funkctl prints ${expected}`, check, E2E_TIMEOUT_MS);
    };
    const three = [start(), start(), start()];
    await awaitOutput(/^Voters: +3\b/m, 'status');
    await awaitOutput(/^Revision \d+$/m, 'kv', 'put', 'color', 'green');
    for (const program of three) program.kill('SIGKILL');
    await Promise.all(three.map((program) => once(program, 'exit')));
    start();
    await awaitOutput(/^green$/m, 'kv', 'get', 'color');
    await awaitOutput(/^State: +Operational[\s\S]*^Voters: +1\b/m, 'status');
  });

  it('run each tick once under pm2, through a reload, scaling, a crash and a restart with one worker', async (t) => {
    // Disposing of the namespace kills its processes by PID, including the pm2 daemon.
    using network = new Namespaces(1);
    const application = new TickingWorkers(project);
    const env = { ...process.env, ...application.env, ...OFFLINE, PM2_HOME: join(project, 'pm2') };
    const node = async (...args: readonly string[]): Promise<string> => {
      const command = ['netns', 'exec', namespaceOf(network.prefix, 1), process.execPath, ...args];
      return (await promisify(execFile)('ip', command, { cwd: project, env, timeout: 120_000 })).stdout;
    };
    const pm2 = (...args: readonly string[]): Promise<string> => node('node_modules/pm2/bin/pm2', ...args);
    const pids = async (): Promise<number[]> => (await pm2('pid', 'shop')).trim().split('\n').map(Number);
    const step = async (workers: number, ...args: readonly string[]): Promise<void> => {
      const since = Date.now();
      await pm2(...args);
      const running = await pids();
      assert.equal(running.length, workers);
      await application.settled(running);
      const gapMs = application.check(since);
      const load = Math.max(1, (loadavg()[0] ?? 0) / availableParallelism());
      const result = `pm2 ${args.join(' ')}: at most ${gapMs} ms between ticks, at a load of ${load.toFixed(1)} per core`;
      t.diagnostic(result);
      assert.ok(gapMs <= GAP_MS_MAX * load, result);
    };

    await step(4, 'start', 'worker.mjs', '--name', 'shop', '-i', '4');
    await step(4, 'reload', 'shop');
    for (const workers of [2, 1, 4]) await step(workers, 'scale', 'shop', String(workers));
    await step(4, 'sendSignal', 'SIGKILL', 'shop');
    await pm2('delete', 'shop');
    await step(1, 'start', 'worker.mjs', '--name', 'shop', '-i', '1');
    await step(1, 'reload', 'shop');

    await pm2('delete', 'shop');
    const guide = /```js\n([\s\S]*?)```/.exec(readFileSync(join(ROOT, 'docs/guides/workers.md'), 'utf8'))?.[1];
    writeFileSync(join(project, 'guide.mjs'), guide ?? assert.fail('the guide has an example'));
    const log = join(project, 'guide.log');
    const ticks = (): string[] => readFileSync(log, 'utf8').match(/^tick at .*/gm) ?? [];
    for (const command of [
      `start guide.mjs --name shop -i 4 --merge-logs --log ${log}`,
      'reload shop',
      'scale shop 1',
    ]) {
      await pm2(...command.split(' '));
      const count = ticks().length;
      await until(`the ticks continue after ${command}`, () => ticks().length >= count + 3, E2E_TIMEOUT_MS);
    }
    await pm2('delete', 'shop');
    assert.deepEqual(ticks(), [...new Set(ticks())]);

    const embedding = readFileSync(join(ROOT, 'docs/guides/embedding.md'), 'utf8');
    const example = /```ts\n(import \{ FunkNode[\s\S]*?)```/.exec(embedding)?.[1];
    writeFileSync(join(project, 'embedded.mjs'), example ?? assert.fail('the guide has an example'));
    assert.match(await node('embedded.mjs'), /^serving cart-17 with fencing token \d+$/m);
  });
});
