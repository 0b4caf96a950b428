/** Measures the batches of one stage on one build. */
import assert from 'node:assert/strict';
import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Build } from '../../test/compat/build.ts';
import { readCpuMs } from '../lib/program.ts';
import { medianOf } from '../lib/report.ts';
import { type Batch, type Case, programNamed, type Stage } from './cases.ts';
import { accessFor, type Cluster, type Server } from './clusters.ts';
import { type OpenLink, openLink } from './links.ts';
import { errorKind, type LoadResult } from './load.ts';
import type { Measurement } from './verdict.ts';
import { Worker } from './worker.ts';

const WARM_UP_MS = 750;
/** Downloads have no warm-up requests, and must be in progress before the cluster changes. */
const DOWNLOAD_LEAD_MS = 6_000;
const MEASURE_MS = { alone: 2_000, shared: 3_000 };
/** The load continues for this long after a join or a stop. */
const AFTER_CHANGE_MS = 1_000;
const SHARED_RATE = 0.1;

/** One case during one measurement. */
class Run {
  readonly case: Case;
  readonly worker: Worker;
  result: LoadResult = { sent: 0, latenciesMs: [], errors: {} };
  cpuMs = 0;
  failure: string | undefined;

  constructor(one: Case, worker: Worker) {
    this.case = one;
    this.worker = worker;
  }

  /** After a step has failed, the others are skipped. */
  async step(action: (run: Run) => Promise<unknown>): Promise<void> {
    try {
      if (this.failure === undefined) await action(this);
    } catch (error) {
      this.failure = errorKind(error);
    }
  }
}

function cpuMsOf(processes: readonly { readonly pid: number }[]): number {
  return processes.reduce((sum, { pid }) => sum + readCpuMs(`/proc/${pid}`), 0);
}

function summarize(run: Run, { change }: Batch, sendingMs: number, nodeCpuMs: number | undefined): Measurement {
  const { sent, latenciesMs } = run.result;
  const errors = { ...run.result.errors, ...(run.failure !== undefined && { [run.failure]: 1 }) };
  const sorted = latenciesMs.toSorted((a, b) => a - b);
  // A join or a stop delays only a few of the requests.
  const tailMs = sorted[Math.floor((sorted.length - 1) * (change === 'steady' ? 0.9 : 0.99))];
  if (tailMs === undefined) return { sent, succeeded: 0, errors, figures: {} };
  const seconds = (sendingMs + (programNamed(run.case.program).durationMs ?? 0)) / 1_000;
  const figures = {
    medianMs: medianOf(sorted),
    tailMs,
    ...(run.case.link !== 'embedded' && { clientCpu: run.cpuMs / seconds }),
    ...(nodeCpuMs !== undefined && { nodeCpu: nodeCpuMs / seconds }),
  };
  return { sent, succeeded: sorted.length, errors, figures };
}

export class Side {
  readonly #build: Build;
  readonly #stage: Stage;
  readonly #cluster: Cluster;
  /** Each case of a batch has its own process. Later batches reuse the processes, whose code is then warm. */
  readonly #workers: Worker[] = [];

  constructor(build: Build, stage: Stage, cluster: Cluster) {
    this.#build = build;
    this.#stage = stage;
    this.#cluster = cluster;
  }

  /** Starts the processes that the batch needs. The builds can do this at the same time. */
  async prepare(batch: Batch): Promise<readonly Server[]> {
    for (const [at, { link }] of batch.cases.entries())
      if (link !== 'embedded' && !this.#workers[at]?.isRunning) this.#workers[at] = new Worker(this.#build);
    return await this.#cluster.resize(this.#stage.size + (batch.change === 'stop' ? 1 : 0));
  }

  /** Returns a measurement for each case. A failure of the cluster is an error in all of them. */
  async measure(batch: Batch, prepared: Promise<readonly Server[]>): Promise<Measurement[]> {
    const links: OpenLink[] = [];
    try {
      return await this.#measure(batch, await prepared, links);
    } catch (error) {
      await this.close();
      return batch.cases.map(() => ({ sent: 0, succeeded: 0, errors: { [errorKind(error)]: 1 }, figures: {} }));
    } finally {
      for (const link of links) link.close();
    }
  }

  async close(): Promise<void> {
    for (const worker of this.#workers.splice(0)) worker?.kill();
    await this.#cluster.reset();
  }

  async #measure(batch: Batch, servers: readonly Server[], links: OpenLink[]): Promise<Measurement[]> {
    const staying = batch.change === 'stop' ? servers.slice(1) : servers;
    const [entry] = staying;
    assert.ok(entry);
    const runs = batch.cases.map((one, at) => {
      const worker = one.link === 'embedded' ? entry.worker : this.#workers[at];
      assert.ok(worker);
      return new Run(one, worker);
    });
    const inAll = (action: (run: Run) => Promise<unknown>): Promise<unknown> =>
      Promise.all(runs.map((run) => run.step(action)));

    await inAll((run) => this.#open(run, entry, servers, links));
    await inAll(({ worker }) => worker.call('start', batch.isShared ? SHARED_RATE : 1, WARM_UP_MS));
    await sleep(this.#stage.mostlyWaits ? DOWNLOAD_LEAD_MS : WARM_UP_MS);

    const startedAt = performance.now();
    const nodeCpuBefore = cpuMsOf(staying);
    const cpuBefore = new Map<Run, number>();
    await inAll(async (run) => cpuBefore.set(run, cpuMsOf([run.worker])));
    await Promise.all([sleep(batch.isShared ? MEASURE_MS.shared : MEASURE_MS.alone), this.#change(batch)]);
    const sendingMs = performance.now() - startedAt;
    await inAll(async (run) => {
      run.result = await run.worker.call('finish');
      run.cpuMs = cpuMsOf([run.worker]) - (cpuBefore.get(run) ?? 0);
    });
    const nodeCpuMs = cpuMsOf(staying) - nodeCpuBefore;

    await inAll(({ worker }) => worker.call('close'));
    // A program that could not be closed must not disturb later ones.
    for (const { failure, worker } of runs) {
      if (failure === undefined) continue;
      if (worker === entry.worker) await this.#cluster.reset();
      else await worker[Symbol.asyncDispose]();
    }
    return runs.map((run, at) => summarize(run, batch, sendingMs, at === 0 ? nodeCpuMs : undefined));
  }

  async #open(run: Run, entry: Server, servers: readonly Server[], links: OpenLink[]): Promise<void> {
    const { port } = programNamed(run.case.program);
    const isSecured = this.#stage.security === 'secured';
    const link = await openLink(run.case.link, { address: entry.address(port), isGrpc: port !== 'http', isSecured });
    links.push(link);
    await run.worker.call('open', run.case.program, {
      address: link.address,
      addresses: run.case.link === 'direct' ? servers.map((server) => server.address(port)) : [link.address],
      access: accessFor(this.#stage),
      namespace: `run${randomInt(2 ** 40)}`,
    });
  }

  async #change({ change }: Batch): Promise<void> {
    if (change === 'steady') return;
    await this.#cluster.resize(this.#stage.size + (change === 'join' ? 1 : 0));
    await sleep(AFTER_CHANGE_MS);
  }
}
