/**
 * Takes three processes with tasks through a kill, a pause, a rolling restart and a resize. `FUNKNODE_PACKAGE` selects
 * another build of funknode.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { openBuild } from '../../compat/build.ts';
import { SpawnedProcess } from '../../support/spawned-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';
import { ROOT } from '../../tools/source-tree.ts';
import { TaskRecorder } from './support/task-recorder.ts';

const build = openBuild(process.env['FUNKNODE_PACKAGE'] ?? ROOT);
const PROGRAM = fileURLToPath(new URL('../programs/task-applications.js', import.meta.url));
const PLACES = [0, 1, 2];
const PAUSE_MS = 5_000;
const STEP_MS_MAX = 90_000;

interface Application {
  readonly process: SpawnedProcess;
  readonly gossip: string;
  readonly management: string;
}

class Deployment {
  readonly recorder: TaskRecorder = new TaskRecorder();
  readonly all: SpawnedProcess[] = [];
  readonly keys: Set<string> = new Set([
    ...Array.from({ length: 5_000 }, (_, at) => `devices/device-${at}`),
    ...Array.from({ length: 32 }, (_, at) => `relay/${at}`),
    ...Array.from({ length: 300 }, (_, at) => `tenants/tenant-${at}`),
  ]);
  readonly #directory: string = tempDir('tasks');
  readonly #env: NodeJS.ProcessEnv = { ...process.env, XDG_CONFIG_HOME: this.#directory, FUNKNODE_TESTS: undefined };
  readonly #applications: Map<number, Application> = new Map();
  #port = 0;

  async form(isSecured: boolean): Promise<void> {
    this.#port = await this.recorder.listen();
    await this.start(0, { bootstrap: true, secure: isSecured });
    const first = this.processAt(0);
    await first.waitUntil('synced', () => /^synced/m.exec(first.out) ?? undefined);
    first.signal('SIGUSR2');
    for (const at of PLACES.slice(1))
      await this.start(at, isSecured ? { token: (await this.funkctl('token', 'create')).trim() } : {});
  }

  async start(at: number, more: object = {}): Promise<void> {
    this.#applications.delete(at);
    const options = {
      clusterName: 'shop',
      nodeId: `n${at}`,
      interface: '127.0.0.1',
      dataDir: join(this.#directory, `n${at}`),
      join: [...this.#applications.values()].map(({ gossip }) => gossip),
      shardHash: 'murmur3',
      flapHold: '0ms',
      ...more,
    };
    const args = [PROGRAM, build.root, JSON.stringify(options), String(this.#port)];
    const started = new SpawnedProcess(process.execPath, args, { name: `n${at}`, env: this.#env });
    this.all.push(started);
    const [, gossip = '', management = ''] = (await started.nextLine()).split(' ');
    this.#applications.set(at, { process: started, gossip, management });
  }

  processAt(at: number): SpawnedProcess {
    return this.#applications.get(at)?.process ?? assert.fail();
  }

  /** Returns the output, after retrying a command that fails, as during an election. */
  async funkctl(...args: string[]): Promise<string> {
    const endpoint = this.#applications.get(0)?.management ?? assert.fail();
    const words = [build.funkctl, '--cluster-name', 'shop', '--endpoint', endpoint, ...args];
    let out = '';
    const succeeds = async (): Promise<boolean | string> => {
      const command = new SpawnedProcess(process.execPath, words, { env: this.#env });
      const code = await command.exitCode();
      out = command.out;
      return code === 0 || command.output;
    };
    await until(`funkctl ${args.join(' ')}`, succeeds, STEP_MS_MAX);
    return out;
  }

  /** Waits until every key has been written again by its one task, and each of these processes has its share. */
  async whenServedBy(places: readonly number[]): Promise<void> {
    this.recorder.forgetWrites();
    const isServed = (): boolean | string => {
      const served = this.recorder.served();
      const missing = [...this.keys].filter((key) => !served.has(key));
      const shares = places.map((at) => [...served.values()].filter((pid) => pid === this.processAt(at).pid).length);
      const isSpread = shares.every((share) => share > this.keys.size / 4);
      const isComplete = missing.length === 0 && shares.reduce((sum, share) => sum + share) === this.keys.size;
      return (isComplete && isSpread) || `shares ${shares}, and ${missing.length} missing, such as ${missing[0]}`;
    };
    await until('all keys are served', isServed, STEP_MS_MAX);
  }
}

for (const isSecured of [false, true])
  it(`serves every key exactly once in a ${isSecured ? 'secured' : 'plain'} cluster`, async (t) => {
    const deployment = new Deployment();
    const { recorder, keys } = deployment;
    t.after(() => Promise.all(deployment.all.map((one) => one[Symbol.asyncDispose]())));
    const step = async (name: string, isGraceful: boolean, act: () => Promise<void>): Promise<void> => {
      recorder.reset();
      await act();
      await deployment.whenServedBy(PLACES);
      t.diagnostic(`${name}: ${recorder.moves} moves, ${JSON.stringify(recorder.anomalies)}`);
      assert.deepEqual(recorder.violations.slice(0, 5), [], name);
      assert.ok(recorder.moves > 0, name);
      if (isGraceful) assert.deepEqual(recorder.anomalies, { overlaps: 0, duplicates: 0, fenced: 0 }, name);
    };

    await step('start', true, () => deployment.form(isSecured));
    await step('a new tenant replaces another', true, async () => {
      await deployment.funkctl('kv', 'put', 'shop/tenants/acme', '{}');
      await deployment.funkctl('kv', 'del', 'shop/tenants/tenant-7');
      keys.add('tenants/acme').delete('tenants/tenant-7');
      await until(() => !recorder.isRunning('tenants/tenant-7'));
    });
    await deployment.funkctl('check');
    await step('kill', false, async () => {
      deployment.processAt(0).kill();
      await deployment.whenServedBy([1, 2]);
      await deployment.start(0);
    });
    await deployment.funkctl('check');
    await step('pause', false, async () => {
      deployment.processAt(1).signal('SIGSTOP');
      await Promise.all([sleep(PAUSE_MS), until(() => recorder.moves > 0)]);
      deployment.processAt(1).signal('SIGCONT');
    });
    for (const at of PLACES) {
      await deployment.funkctl('check');
      await step(`restart of n${at}`, true, async () => {
        deployment.processAt(at).signal('SIGTERM');
        assert.equal(await deployment.processAt(at).exitCode(STEP_MS_MAX), 0);
        await deployment.start(at);
      });
    }
    await step('resize', true, async () => {
      await deployment.funkctl('shards', 'resize', '251');
      await deployment.funkctl('shards', 'resize', '--done');
      await until(() => recorder.moves > 0);
    });
    await deployment.funkctl('check');

    recorder.reset();
    for (const at of PLACES) deployment.processAt(at).signal('SIGTERM');
    for (const at of PLACES) assert.equal(await deployment.processAt(at).exitCode(STEP_MS_MAX), 0);
    assert.deepEqual([recorder.violations, recorder.anomalies], [[], { overlaps: 0, duplicates: 0, fenced: 0 }]);
    for (const { output } of deployment.all) assert.doesNotMatch(output, /^failed:|tasks of|its signal|delaying/m);
  });
