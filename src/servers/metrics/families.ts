/**
 * Defines metrics, each with a name, a description, and a function that reads its value from a snapshot of the node.
 * All values in a scrape come from the same snapshot. A missing value (`undefined` or NaN) produces a metric without
 * samples instead of a zero.
 */
import { type Metric, Registry } from 'prom-client';
import type { NodeStats } from '../../model/node/node-stats.ts';
import type { CertificateTime } from '../../io/tls/certificate-time.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import type { JobSummaries } from '../../model/workloads/recipe-keys.ts';
import type { CumulativeBuckets } from '../../base/histogram.ts';
import type { EventTally } from './event-tally.ts';
import type {
  DiscoveryReading,
  HttpReading,
  LabeledCounts,
  ManagementReading,
  SerfRpcReading,
} from './server-stats.ts';
import type { ListenerUsage } from '../../model/node/connection-budget.ts';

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
  /** The expiry time of the token that the scraper has presented, in Unix milliseconds. */
  readonly tokenExpiresAt: number | undefined;
}

/** Statistics for the node's servers. */
export interface ServerReadings {
  readonly management: ManagementReading | undefined;
  readonly discovery: DiscoveryReading | undefined;
  readonly http: HttpReading | undefined;
  readonly serfRpc: SerfRpcReading | undefined;
  readonly failures: LabeledCounts | undefined;
  readonly reloadFailures: number | undefined;
  readonly listeners: readonly ListenerUsage[] | undefined;
}

type Value = number | undefined;
/** The label values in the order of the label names, followed by the sample's value. */
type Sample = readonly [...string[], number];
type Series = readonly [labels: Readonly<Record<string, string>>, CumulativeBuckets];

/** A sample in the form that prom-client's registry renders. */
interface Line {
  readonly metricName?: string;
  readonly labels: Readonly<Record<string, string | number>>;
  readonly value: number;
}

export class Families {
  readonly #registry: Registry;
  readonly #read: () => Reading;

  constructor(registry: Registry, read: () => Reading) {
    this.#registry = registry;
    this.#read = read;
  }

  gauge(name: string, help: string, value: (reading: Reading) => Value): void {
    this.#register(name, help, 'gauge', (reading) => single(value(reading)));
  }

  gauges(
    name: string,
    help: string,
    labelNames: readonly string[],
    samples: (reading: Reading) => Iterable<Sample>,
  ): void {
    this.#register(name, help, 'gauge', (reading) => labeled(labelNames, samples(reading)));
  }

  /**
   * Defines a counter, whose `name` must end in `_total`. The node does the counting, and the value is copied on each
   * scrape.
   */
  counter(name: string, help: string, value: (reading: Reading) => Value): void {
    this.#register(name, help, 'counter', (reading) => single(value(reading)));
  }

  counters(
    name: string,
    help: string,
    labelNames: readonly string[],
    samples: (reading: Reading) => Iterable<Sample>,
  ): void {
    this.#register(name, help, 'counter', (reading) => labeled(labelNames, samples(reading), true));
  }

  /**
   * Defines counters that have the same name as a gauge, plus `_total`. OpenMetrics strips that suffix from a counter's
   * family name, which would then clash with the gauge's. In OpenMetrics output, these counters therefore use the type
   * `unknown`, which keeps the full name. The series are the same in both formats.
   */
  countersSharingGaugeName(...[name, help, labelNames, samples]: Parameters<Families['counters']>): void {
    const contentType: string = this.#registry.contentType;
    const type = contentType === Registry.OPENMETRICS_CONTENT_TYPE ? 'unknown' : 'counter';
    this.#register(name, help, type, (reading) => labeled(labelNames, samples(reading)));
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
    this.histograms(name, help, (reading) => {
      const buckets = value(reading);
      return buckets === undefined ? [] : [[{}, buckets]];
    });
  }

  histograms(name: string, help: string, series: (reading: Reading) => Series[]): void {
    this.#register(name, help, 'histogram', (reading) => series(reading).flatMap((one) => histogramLines(name, one)));
  }

  /** The node does the counting, so prom-client's metric classes would only validate, hash and copy every sample. */
  #register(name: string, help: string, type: string, lines: (reading: Reading) => Line[]): void {
    // For OpenMetrics, the registry removes `_total` from `metric.name`.
    const metric = { name, type, get: (): object => ({ name: metric.name, help, type, values: lines(this.#read()) }) };
    this.#registry.registerMetric(metric as unknown as Metric);
  }
}

function histogramLines(name: string, [labels, read]: Series): Line[] {
  const bucket = `${name}_bucket`;
  return [
    ...read.buckets.map(({ le, count }) => ({ metricName: bucket, labels: { ...labels, le }, value: count })),
    { metricName: bucket, labels: { ...labels, le: '+Inf' }, value: read.count },
    { metricName: `${name}_sum`, labels, value: read.sum },
    { metricName: `${name}_count`, labels, value: read.count },
  ];
}

function single(value: Value): Line[] {
  return value !== undefined && Number.isFinite(value) ? [{ labels: {}, value }] : [];
}

/** A series may appear only once in a scrape, so equal labels add up in a counter, and otherwise the last wins. */
function labeled(names: readonly string[], samples: Iterable<Sample>, isCounter = false): Line[] {
  const lines = new Map<string, Line>();
  for (const sample of samples) {
    const value = sample.at(-1);
    if (typeof value !== 'number' || !Number.isFinite(value)) continue;
    const labels: Record<string, string> = {};
    let key = '';
    for (const [at, name] of names.entries()) {
      labels[name] = String(sample[at]);
      key += `${sample[at]}\0`;
    }
    lines.set(key, { labels, value: isCounter ? value + (lines.get(key)?.value ?? 0) : value });
  }
  return [...lines.values()];
}
