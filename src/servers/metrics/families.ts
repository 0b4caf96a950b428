/**
 * Defines metrics, each with a name, a description, and a function that reads its value from a snapshot of the node.
 * All values in a scrape come from the same snapshot. A missing value (`undefined` or NaN) produces a metric without
 * samples instead of a zero.
 */
import { Counter, Gauge, Histogram, Registry } from 'prom-client';
import type { NodeStats } from '../../model/node-stats.ts';
import type { CertificateTime } from '../../io/tls/certificate-time.ts';
import type { NodeView } from '../../model/node-view.ts';
import type { JobSummaries } from '../../model/recipe-keys.ts';
import type { CumulativeBuckets } from '../../base/histogram.ts';
import type { EventTally } from './event-tally.ts';
import type {
  DiscoveryReading,
  HttpReading,
  LabelledCounts,
  ManagementReading,
  SerfRpcReading,
} from './server-stats.ts';
import { present } from '../../base/assert.ts';
import type { ListenerUsage } from '../../model/connection-budget.ts';

/** The snapshot of the node that is taken for one scrape. */
export interface Reading {
  readonly view: NodeView;
  readonly stats: NodeStats;
  /** The node handle's monotonic time. */
  readonly nowMs: number;
  /** The Unix time in milliseconds. */
  readonly wallMs: number;
  readonly tally: EventTally;
  readonly servers: ServerReadings;
  readonly version: string;
  /** The queues and schedules in the store, if this node could read them. */
  readonly jobs: JobSummaries | undefined;
  /** The certificate's validity, if the node is secured. */
  readonly certificate: CertificateTime | undefined;
}

/** Statistics for the node's servers. */
export interface ServerReadings {
  readonly management: ManagementReading | undefined;
  readonly discovery: DiscoveryReading | undefined;
  readonly http: HttpReading | undefined;
  readonly serfRpc: SerfRpcReading | undefined;
  readonly failures: LabelledCounts | undefined;
  readonly reloadFailures: number | undefined;
  readonly listeners: readonly ListenerUsage[] | undefined;
}

type Value = number | undefined;
/** The label values in the order of the label names, followed by the sample's value. */
type Sample = readonly [...string[], number];
type Series = readonly [labels: Readonly<Record<string, string>>, CumulativeBuckets];
type HistogramValues = Awaited<ReturnType<Histogram['get']>>;

export class Families {
  readonly #registry: Registry;
  readonly #read: () => Reading;

  constructor(registry: Registry, read: () => Reading) {
    this.#registry = registry;
    this.#read = read;
  }

  gauge(name: string, help: string, value: (reading: Reading) => Value): void {
    const read = this.#read;
    const gauge = new Gauge({
      name,
      help,
      registers: [this.#registry],
      collect() {
        const now = value(read());
        if (isSample(now)) gauge.set(now);
        else gauge.remove({});
      },
    });
  }

  gauges(
    name: string,
    help: string,
    labelNames: readonly string[],
    samples: (reading: Reading) => Iterable<Sample>,
  ): void {
    const read = this.#read;
    const gauge = new Gauge({
      name,
      help,
      labelNames,
      registers: [this.#registry],
      collect() {
        gauge.reset();
        for (const [labels, value] of labelled(labelNames, samples(read()))) gauge.set(labels, value);
      },
    });
  }

  /**
   * Defines a counter, whose `name` must end in `_total`. The node does the counting, and the value is copied on each
   * scrape.
   */
  counter(name: string, help: string, value: (reading: Reading) => Value): void {
    const read = this.#read;
    const counter = new Counter({
      name,
      help,
      registers: [this.#registry],
      collect() {
        const now = value(read());
        counter.remove({});
        if (isSample(now)) counter.inc(now);
      },
    });
  }

  counters(
    name: string,
    help: string,
    labelNames: readonly string[],
    samples: (reading: Reading) => Iterable<Sample>,
  ): void {
    const read = this.#read;
    const counter = new Counter({
      name,
      help,
      labelNames,
      registers: [this.#registry],
      collect() {
        counter.reset();
        for (const [labels, value] of labelled(labelNames, samples(read()))) counter.inc(labels, value);
      },
    });
  }

  /**
   * Defines counters that have the same name as a gauge, plus `_total`. OpenMetrics strips that suffix from a counter's
   * family name, which would then clash with the gauge's. In OpenMetrics output, these counters therefore use the type
   * `unknown`, which keeps the full name. The series are the same in both formats.
   */
  countersSharingGaugeName(...[name, help, labelNames, samples]: Parameters<Families['counters']>): void {
    const contentType: string = this.#registry.contentType;
    if (contentType !== Registry.OPENMETRICS_CONTENT_TYPE) {
      this.counters(name, help, labelNames, samples);
      return;
    }
    this.gauges(name, help, labelNames, samples);
    Object.assign(present(this.#registry.getSingleMetric(name), 'the metric must be registered'), { type: 'unknown' });
  }

  /** Defines an info metric, whose value is always 1 and whose labels carry the information. */
  info(
    name: string,
    help: string,
    labelNames: readonly string[],
    labels: (reading: Reading) => readonly string[],
  ): void {
    this.gauges(name, help, labelNames, (reading) => [[...labels(reading), 1]]);
  }

  histogram(name: string, help: string, value: (reading: Reading) => CumulativeBuckets | undefined): void {
    this.histograms(name, help, [], (reading) => {
      const buckets = value(reading);
      return buckets === undefined ? [] : [[{}, buckets]];
    });
  }

  histograms(name: string, help: string, labelNames: readonly string[], series: (reading: Reading) => Series[]): void {
    this.#registry.registerMetric(new ReadHistogram(name, help, labelNames, () => series(this.#read())));
  }
}

/** A histogram whose values are collected elsewhere, for example in the thread that writes the log. */
class ReadHistogram extends Histogram {
  readonly #name: string;
  readonly #value: () => Series[];
  /** An empty histogram that supplies every field except the samples. */
  readonly #frame: Histogram;

  constructor(name: string, help: string, labelNames: readonly string[], value: () => Series[]) {
    super({ name, help, labelNames, registers: [] });
    this.#name = name;
    this.#value = value;
    this.#frame = new Histogram({ name, help, registers: [] });
  }

  override async get(): Promise<HistogramValues> {
    return { ...(await this.#frame.get()), values: this.#value().flatMap((series) => this.#samples(series)) };
  }

  /** The registry calls this instead of `get` for the text format. */
  getForPromString(): Promise<HistogramValues> {
    return this.get();
  }

  #samples([labels, read]: Series): HistogramValues['values'] {
    const bucket = `${this.#name}_bucket`;
    return [
      ...read.buckets.map(({ le, count }) => ({ metricName: bucket, labels: { ...labels, le }, value: count })),
      { metricName: bucket, labels: { ...labels, le: '+Inf' }, value: read.count },
      { metricName: `${this.#name}_sum`, labels, value: read.sum },
      { metricName: `${this.#name}_count`, labels, value: read.count },
    ];
  }
}

function isSample(value: Value): value is number {
  return value !== undefined && Number.isFinite(value);
}

function* labelled(
  names: readonly string[],
  samples: Iterable<Sample>,
): Generator<readonly [Record<string, string>, number]> {
  for (const sample of samples) {
    const value = sample.at(-1);
    if (typeof value !== 'number' || !Number.isFinite(value)) continue;
    yield [Object.fromEntries(names.map((name, at) => [name, String(sample[at])])), value];
  }
}
