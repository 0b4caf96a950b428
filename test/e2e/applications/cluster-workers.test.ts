/**
 * Tests `node:cluster` workers that use default data directories and have no signal handler. This process is their
 * primary.
 */
import assert from 'node:assert/strict';
import cluster, { type Worker } from 'node:cluster';
import { once } from 'node:events';
import { existsSync, mkdirSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { budget } from '../../budget.ts';
import { createPackedProject } from '../../install/packed-project.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';
import { ROOT } from '../../tools/source-tree.ts';
import { freshClusterName, E2E_TIMEOUT_MS } from '../support/node-process.ts';
import { TickingWorkers } from '../support/ticking-workers.ts';

/** The lease outlasts the test, so a run that is interrupted by a kill must be detected without the lease expiring. */
const RECIPES = JSON.stringify({ ttlMs: 3_600_000 });

class Primary implements AsyncDisposable {
  readonly project: string = tempDir('workers');
  readonly application: TickingWorkers = new TickingWorkers(this.project);
  readonly #clusterName: string = freshClusterName();
  readonly #settings: object;
  readonly #workers: Worker[] = [];

  /** The workers' stderr output. */
  errors = '';

  constructor(settings: object = {}, source: 'checkout' | 'tarball' = 'checkout') {
    this.#settings = { interface: '127.0.0.1', clusterName: this.#clusterName, ...settings };
    if (source === 'tarball') createPackedProject(this.project);
    else {
      mkdirSync(join(this.project, 'node_modules'));
      symlinkSync(ROOT, join(this.project, 'node_modules', 'funknode'), 'junction');
    }
  }

  start(count: number): void {
    const { script, env } = this.application;
    cluster.setupPrimary({ exec: script, execArgv: [], stdio: ['ignore', 'inherit', 'pipe', 'ipc'] });
    const SETTINGS = JSON.stringify(this.#settings);
    for (let started = 0; started < count; started++) {
      const worker = cluster.fork({ ...env, SETTINGS, RECIPES });
      this.#workers.push(worker);
      worker.process.stderr?.on('data', (chunk: Buffer) => {
        this.errors += chunk.toString();
      });
    }
  }

  /** Waits until `count` workers have exited on their own, and stops tracking them. */
  async haveExited(count: number): Promise<void> {
    const isRunning = (worker: Worker): boolean => worker.process.stderr?.readableEnded === false;
    const left = this.#workers.length - count;
    await until(`${count} workers exit`, () => this.#workers.filter(isRunning).length <= left, E2E_TIMEOUT_MS);
    this.#workers.splice(0, this.#workers.length, ...this.#workers.filter(isRunning));
  }

  /** Kills the oldest workers, which are the voters. */
  async kill(count: number, signal: NodeJS.Signals): Promise<void> {
    const running = this.#workers.splice(0, count).filter((worker) => !worker.isDead());
    for (const worker of running) worker.process.kill(signal);
    await Promise.all(running.map((worker) => once(worker, 'exit')));
  }

  suspendOldest(): void {
    this.#workers[0]?.process.kill('SIGSTOP');
  }

  async hasDirectories(count: number): Promise<void> {
    const last = join(this.project, 'state', 'funknode', this.#clusterName, String(count));
    await until(`${last} is created`, () => existsSync(last), E2E_TIMEOUT_MS);
  }

  async settled(voters?: number): Promise<void> {
    const pids = this.#workers.map(({ process }) => process.pid ?? 0);
    await this.application.settled(pids, voters).catch((cause: unknown) => {
      throw new Error(`the workers did not settle, and wrote: ${this.errors}`, { cause });
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kill(this.#workers.length, 'SIGKILL');
    rmSync(this.project, { recursive: true, force: true });
  }
}

describe('node:cluster workers', () => {
  it('run each tick once while they are scaled down, killed and restarted with fewer workers', async (t) => {
    await using primary = new Primary({}, 'tarball');
    const count = budget({ full: 4, long: 16 });
    primary.start(count);
    await primary.settled(count < 5 ? 3 : 5);
    await primary.kill(count - 1, 'SIGKILL');
    await primary.settled(1);
    primary.start(2);
    await primary.settled(3);
    await primary.kill(3, 'SIGINT');
    primary.start(1);
    await primary.settled(1);
    t.diagnostic(`longest time between two ticks: ${primary.application.check()} ms`);
  });

  it('keep their cluster when the only voter exits while its replacement is starting', async () => {
    await using primary = new Primary({ thread: 'caller' });
    primary.start(1);
    await primary.settled(1);
    // The suspended worker holds its lock and does not respond, so the second worker takes an empty directory and finds
    // no cluster.
    primary.suspendOldest();
    primary.start(1);
    await primary.hasDirectories(2);
    await primary.kill(1, 'SIGKILL');
    await primary.settled(1);
    primary.start(1);
    await primary.settled(1);
    primary.application.check();
  });

  it('create only one secured cluster when all set the secure option, and the rest fail with a suggested fix', async () => {
    await using primary = new Primary({ secure: true });
    primary.start(3);
    await primary.haveExited(2);
    assert.equal(primary.errors.match(/^ConfigError: secure: .* cluster named .*token/gm)?.length, 2, primary.errors);
    await primary.settled(1);
    primary.application.check();
  });
});
