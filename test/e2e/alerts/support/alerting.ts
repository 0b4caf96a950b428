/** A real Prometheus that discovers the cluster through `/sd` and evaluates the shipped rules. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PeerProcess } from '../../../peers/peer.ts';
import { addressOf } from '../../support/network-namespaces.ts';
import { query, type Sample } from '../../support/prometheus.ts';
import { type MonitoredCluster, readShipped, VOTERS } from './monitored-cluster.ts';
import { filledIn, panelsOf } from '../../../servers/metrics/dashboard-model.ts';

const ADDRESS = '127.0.0.1:9090';
/** These alerts are ignored, because they correctly report a machine that other tests keep busy. */
const OVERLOAD = /(Late|LeaseLost)$/;
const UNIT_MS: Readonly<Record<string, number>> = { s: 1_000, m: 60_000, h: 3_600_000 };

interface Alert {
  readonly state: 'pending' | 'firing';
  readonly labels: { readonly alertname: string; readonly severity: string; readonly instance?: string };
  readonly annotations: { readonly summary: string; readonly description: string };
}

export class Alerting implements AsyncDisposable {
  readonly #process: PeerProcess;

  /** All durations in the rules are divided by `speedup`, as is the scrape interval. */
  constructor({ directory, credentials }: MonitoredCluster, speedup: number) {
    const scale = (amount: string, unit: string): string => `${(Number(amount) * (UNIT_MS[unit] ?? 0)) / speedup}ms`;
    const rules = readShipped('grafana/alerts.yaml').replace(
      /(?<=for: |interval: |offset |\[)(\d+)([smh])\b/g,
      (_, amount: string, unit: string) => scale(amount, unit),
    );
    writeFileSync(join(directory, 'alerts.yaml'), rules);
    writeFileSync(join(directory, 'ca.crt'), credentials?.authorities.join('\n') ?? '');
    const scheme = credentials === undefined ? 'http' : 'https';
    const access = credentials && {
      tls_config: { ca_file: 'ca.crt' },
      authorization: { credentials_file: 'read-token' },
    };
    const interval = scale('15', 's');
    const sources = VOTERS.map((at) => ({
      url: `${scheme}://${addressOf(at)}:7950/sd`,
      refresh_interval: '5s',
      ...access,
    }));
    const config = {
      global: { scrape_interval: interval, evaluation_interval: interval },
      rule_files: ['alerts.yaml'],
      scrape_configs: [{ job_name: 'funknode', honor_labels: true, scheme, http_sd_configs: sources, ...access }],
    };
    writeFileSync(join(directory, 'prometheus.yml'), JSON.stringify(config));
    this.#process = new PeerProcess('prometheus', [
      `--config.file=${join(directory, 'prometheus.yml')}`,
      `--storage.tsdb.path=${join(directory, 'prometheus')}`,
      `--web.listen-address=${ADDRESS}`,
    ]);
  }

  /** Returns the accelerated alerts that are pending or firing. */
  async alerts(): Promise<readonly Alert[]> {
    const response = await fetch(`http://${ADDRESS}/api/v1/alerts`);
    const { data } = (await response.json()) as { readonly data: { readonly alerts: readonly Alert[] } };
    return data.alerts.filter(({ labels }) => !OVERLOAD.test(labels.alertname));
  }

  /** Runs every query of the dashboard, and returns the values of each panel. It fails if a rule has an error. */
  async dashboard(): Promise<Map<string, number[]>> {
    const rules = await (await fetch(`http://${ADDRESS}/api/v1/rules`)).text();
    assert.doesNotMatch(rules.match(/"lastError":"[^"]+|error expanding[^"]+/)?.[0] ?? '', /./);
    const values = new Map<string, number[]>();
    for (const { title, targets = [] } of panelsOf(JSON.parse(readShipped('grafana/funknode.json'))))
      for (const { expr } of targets) {
        const body = new URLSearchParams({ query: filledIn(expr) });
        const response = await fetch(`http://${ADDRESS}/api/v1/query`, { method: 'POST', body });
        const { data, error } = (await response.json()) as { data: { result: Sample[] }; error?: string };
        assert.equal(error, undefined, `${title}: ${error}`);
        values.set(title, [...(values.get(title) ?? []), ...data.result.map(({ value }) => Number(value[1]))]);
      }
    return values;
  }

  async countScraped(): Promise<number> {
    return (await query(`http://${ADDRESS}`, 'funknode_node_info')).length;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#process.stop();
  }
}
