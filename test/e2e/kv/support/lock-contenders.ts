/**
 * Simulates programs that compete for one lock, each over its own connection. The holder is disconnected for longer
 * than its lease, and another program takes over.
 */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { FunkError } from '../../../../src/base/errors.ts';
import { type Coordination, coordination, type Hold } from '../../../../src/recipes.ts';
import { until } from '../../../support/until.ts';
import { E2E_TIMEOUT_MS } from '../../support/node-process.ts';
import { SeverableProxy } from '../../support/severable-proxy.ts';

/** The shortest TTL that etcd grants. */
const TTL_MS = 2_000;
const WORK_MS = 200;
const STEP_MS = 5;
/** The holder is disconnected once in this many acquisitions. */
const CUT_EVERY = 4;

interface Contender {
  readonly lines: readonly SeverableProxy[];
  readonly shared: Coordination;
}

export class LockContenders implements AsyncDisposable {
  readonly #rivals: readonly Contender[];
  readonly #running: Promise<void>[];
  readonly #problems: string[] = [];
  #isOver = false;
  /** The fencing token of the last holder that did any work. */
  #token = 0;
  readonly figures = { locks: 0, cutOff: 0, slowestMs: 0 };

  static async begin(endpoints: readonly string[]): Promise<LockContenders> {
    const rivals = await Promise.all(
      endpoints.map(async (): Promise<Contender> => {
        const targets = endpoints.map((endpoint) => endpoint.split(':') as [string, string]);
        const lines = await Promise.all(targets.map(([host, port]) => SeverableProxy.to(Number(port), host)));
        const urls = lines.map(({ port }) => `http://127.0.0.1:${port}`);
        return { lines, shared: coordination(urls, { namespace: 'rivals', ttlMs: TTL_MS }) };
      }),
    );
    return new LockContenders(rivals);
  }

  private constructor(rivals: readonly Contender[]) {
    this.#rivals = rivals;
    this.#running = rivals.map(async (rival) => await this.#compete(rival));
  }

  async end(): Promise<void> {
    const isDone = (): string | true => this.figures.cutOff > 0 || 'none';
    await until('a holder that is cut off', isDone, E2E_TIMEOUT_MS);
    this.#isOver = true;
    await Promise.all(this.#running);
    assert.deepEqual(this.#problems, []);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isOver = true;
    for (const { lines, shared } of this.#rivals) {
      await shared[Symbol.asyncDispose]();
      for (const line of lines) await line[Symbol.asyncDispose]();
    }
  }

  async #compete(rival: Contender): Promise<void> {
    while (!this.#isOver) {
      const lock = await rival.shared.lock('one', { timeoutMs: E2E_TIMEOUT_MS }).catch((error: FunkError) => {
        // Other errors mean that the store was unavailable.
        if (error.code === 'FUNK_TIMED_OUT') this.#problems.push(error.message);
      });
      if (lock === undefined) continue;
      this.figures.locks += 1;
      if (this.figures.locks % CUT_EVERY === 1) await this.#cutOff(rival, lock);
      else await this.#work(lock, WORK_MS);
      await lock.release();
    }
  }

  /**
   * Disconnects the holder, which keeps working until it is notified of the loss. It is reconnected after another
   * contender has done work.
   */
  async #cutOff({ lines }: Contender, lock: Hold): Promise<void> {
    this.figures.cutOff += 1;
    for (const line of lines) line.cut();
    const cutAt = performance.now();
    await this.#work(lock, E2E_TIMEOUT_MS);
    this.figures.slowestMs = Math.max(this.figures.slowestMs, Math.round(performance.now() - cutAt));
    const isTold = (): string | true => lock.signal.reason?.code === 'FUNK_LOST' || `${lock.token} was not told`;
    await until('the signal of the lock', isTold, E2E_TIMEOUT_MS);
    const isFollowed = (): string | true => this.#isOver || this.#token > lock.token || `nobody after ${lock.token}`;
    await until('another one at work', isFollowed, E2E_TIMEOUT_MS);
    for (const line of lines) line.mend();
  }

  async #work(lock: Hold, forMs: number): Promise<void> {
    for (const end = performance.now() + forMs; lock.held() && performance.now() < end; await sleep(STEP_MS)) {
      if (lock.token < this.#token) this.#problems.push(`token ${lock.token} at work after ${this.#token}`);
      this.#token = Math.max(this.#token, lock.token);
    }
  }
}
