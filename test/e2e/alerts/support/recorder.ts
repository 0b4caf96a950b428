/** Records the metrics and target lists that a cluster's nodes serve, for a replay. */
import { text } from 'node:stream/consumers';
import type { ScrapeTarget } from '../../../../src/servers/metrics/service-discovery.ts';
import { type Frame, parseScrape, type Scrape } from '../../../servers/metrics/replay.ts';
import { addressOf } from '../../support/network-namespaces.ts';
import { type MonitoredCluster, PLACES, readShipped } from './monitored-cluster.ts';

const INTERVAL_MS = 2_000;
/** The guide lists two addresses for discovery. */
const SOURCES = [1, 2];

export class Recorder implements Disposable {
  readonly #cluster: MonitoredCluster;
  readonly #rules: string = readShipped('grafana/alerts.yaml');
  readonly #scrapes: Map<string, Scrape> = new Map();
  readonly #lists: Map<number, readonly ScrapeTarget[]> = new Map();
  /** A node that does not respond must not delay the others. */
  readonly #pending: Map<number, Promise<void>> = new Map();
  readonly #frames: Frame[] = [];
  #timer: NodeJS.Timeout | undefined;

  constructor(cluster: MonitoredCluster) {
    this.#cluster = cluster;
  }

  /** Resolves with the first frame. */
  async start(): Promise<Frame> {
    await this.#refresh();
    this.#timer = setInterval(() => {
      this.#frames.push(this.#frame());
      void this.#refresh();
    }, INTERVAL_MS);
    this.#frames.push(this.#frame());
    return this.#frame();
  }

  /** Returns the frames since the previous call. */
  async take(): Promise<Frame[]> {
    await this.#refresh();
    const last = this.#frame();
    return [...this.#frames.splice(0, this.#frames.length, last), last];
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
  }

  #frame(): Frame {
    return { at: Date.now() / 1_000, scrapes: new Map(this.#scrapes), discovered: [...this.#lists.values()].flat() };
  }

  async #refresh(): Promise<void> {
    for (const at of PLACES)
      if (!this.#pending.has(at))
        this.#pending.set(
          at,
          this.#scrape(at).finally(() => this.#pending.delete(at)),
        );
    await Promise.all(this.#pending.values());
  }

  async #scrape(at: number): Promise<void> {
    const [body, list] = await Promise.all([
      this.#read(at, '/metrics'),
      SOURCES.includes(at) ? this.#read(at, '/sd') : undefined,
    ]);
    if (body === undefined) this.#scrapes.delete(`${addressOf(at)}:7950`);
    else this.#scrapes.set(`${addressOf(at)}:7950`, parseScrape(body, this.#rules));
    if (list !== undefined) this.#lists.set(at, JSON.parse(list));
  }

  async #read(at: number, path: string): Promise<string | undefined> {
    try {
      const response = await this.#cluster.get(at, path);
      const body = await text(response);
      return response.statusCode === 200 ? body : undefined;
    } catch {
      return undefined;
    }
  }
}
