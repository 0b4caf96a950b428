/**
 * Provides all of a node's metrics. Nothing is sampled in the background. Instead, each scrape takes one snapshot of
 * the node.
 */
import { present } from '../../base/assert.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import { JobQueues } from '../../io/pacing/job-queues.ts';
import { certificateTime } from '../../io/tls/certificate-time.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import type { JobSummaries } from '../../model/workloads/recipe-keys.ts';
import { EventTally } from './event-tally.ts';
import type { Reading } from './families.ts';
import type { MetricPages } from './metric-pages.ts';
import type { MetricsFormat, MetricsSource, RenderedMetrics } from './metrics-source.ts';
import type { ServerStats } from './server-stats.ts';

export interface NodeMetricsOptions {
  readonly handle: NodeHandle;
  /** The package version. */
  readonly version: string;
  /** Returns the Unix time in milliseconds. */
  readonly wall: () => number;
  readonly servers?: ServerStats;
  readonly readJobs?: () => Promise<JobSummaries | undefined>;
  /** The TLS identity, if the node is secured. */
  readonly identity?: TlsIdentity | undefined;
}

export class NodeMetrics implements MetricsSource {
  readonly #options: NodeMetricsOptions;
  readonly #tally: EventTally;
  readonly #renders: JobQueues = new JobQueues();
  #jobs: Promise<JobSummaries | undefined> | undefined;
  #pages: Promise<MetricPages> | undefined;
  #reading: Reading | undefined;

  constructor(options: NodeMetricsOptions) {
    this.#options = options;
    this.#tally = new EventTally(options.handle);
  }

  render(format: MetricsFormat, tokenExpiresAt?: number): Promise<RenderedMetrics> {
    return this.#renderPage(format, tokenExpiresAt);
  }

  renderClusterfunk(): Promise<RenderedMetrics> {
    return this.#renderPage('clusterfunk');
  }

  /** Unsubscribes from the node. */
  close(): void {
    this.#tally.close();
  }

  async #renderPage(page: MetricsFormat | 'clusterfunk', tokenExpiresAt?: number): Promise<RenderedMetrics> {
    const pages = await this.#loaded();
    const jobs = page === 'clusterfunk' ? undefined : await this.#readJobs();
    await this.#renders.turn(this);
    this.#takeSnapshot(jobs, tokenExpiresAt);
    return await pages.write(page);
  }

  /** Concurrent scrapes share one read of the store. */
  #readJobs(): Promise<JobSummaries | undefined> | undefined {
    this.#jobs ??= this.#options.readJobs?.().finally(() => {
      this.#jobs = undefined;
    });
    return this.#jobs;
  }

  #loaded(): Promise<MetricPages> {
    this.#pages ??= this.#load();
    return this.#pages;
  }

  async #load(): Promise<MetricPages> {
    const { MetricPages } = await import('./metric-pages.ts');
    return new MetricPages(() => present(this.#reading, "a scrape must start by reading the node's state"));
  }

  #takeSnapshot(jobs: JobSummaries | undefined, tokenExpiresAt?: number): void {
    const { handle, version, wall, servers, identity } = this.#options;
    const wallMs = wall();
    this.#reading = {
      view: handle.view(),
      stats: handle.stats(),
      nowMs: handle.now(),
      wallMs,
      tally: this.#tally,
      version,
      jobs,
      tokenExpiresAt,
      certificate: identity && certificateTime(identity.material, wallMs),
      servers: {
        management: servers?.management?.(),
        discovery: servers?.discovery?.(),
        http: servers?.http?.(),
        serfRpc: servers?.serfRpc?.(),
        failures: servers?.failures?.(),
        reloadFailures: servers?.reloadFailures?.(),
        listeners: servers?.listeners?.(),
      },
    };
  }
}
