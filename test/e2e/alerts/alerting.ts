/** A real Prometheus that discovers the cluster through `/sd` and evaluates the shipped rules. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PeerProcess } from '../../peers/peer.ts';
import { addressOf } from '../network-namespaces.ts';
import { query } from '../prometheus.ts';
import { type MonitoredCluster, readShipped, VOTERS } from './monitored-cluster.ts';

const ADDRESS = '127.0.0.1:9090';
/** These alerts are ignored, because they correctly report a machine that other tests keep busy. */
const OVERLOAD = /(Late|LeaseLost)$/;
const UNIT_MS: Readonly<Record<string, number>> = { s: 1_000, m: 60_000, h: 3_600_000 };

interface Alert {
  readonly state: 'pending' | 'firing';
  readonly labels: { readonly alertname: string; readonly severity: string };
  readonly annotations: { readonly summary: string };
}

export class Alerting implements AsyncDisposable {
  readonly #process: PeerProcess;

  /**
   * The rules are loaded twice. In one copy, all durations are divided by `speedup`, as is the scrape interval. The
   * other keeps its durations, because elections and restarts do not get faster. Its alerts have the prefix `Real`.
   */
  constructor({ folder, credentials, readToken }: MonitoredCluster, speedup: number) {
    const scale = (amount: string, unit: string): string => `${(Number(amount) * (UNIT_MS[unit] ?? 0)) / speedup}ms`;
    const rules = readShipped('grafana/alerts.yaml')
      .replace(/(?<=for: |\[)(\d+)([smh])\b/g, (_, amount: string, unit: string) => scale(amount, unit))
      .replace(/(?<=_seconds > )\d\d+/g, (seconds) => String(Number(seconds) / speedup));
    writeFileSync(join(folder, 'alerts.yaml'), rules);
    writeFileSync(
      join(folder, 'real.yaml'),
      readShipped('grafana/alerts.yaml').replaceAll('alert: Funknode', 'alert: Real'),
    );
    writeFileSync(join(folder, 'ca.crt'), credentials?.authorities.join('\n') ?? '');
    const scheme = credentials === undefined ? 'http' : 'https';
    const access = credentials && { tls_config: { ca_file: 'ca.crt' }, authorization: { credentials: readToken } };
    const interval = scale('15', 's');
    const sources = VOTERS.map((at) => ({
      url: `${scheme}://${addressOf(at)}:7950/sd`,
      refresh_interval: '5s',
      ...access,
    }));
    const config = {
      global: { scrape_interval: interval, evaluation_interval: interval },
      rule_files: ['alerts.yaml', 'real.yaml'],
      scrape_configs: [{ job_name: 'funknode', honor_labels: true, scheme, http_sd_configs: sources, ...access }],
    };
    writeFileSync(join(folder, 'prometheus.yml'), JSON.stringify(config));
    this.#process = new PeerProcess('prometheus', [
      `--config.file=${join(folder, 'prometheus.yml')}`,
      `--storage.tsdb.path=${join(folder, 'prometheus')}`,
      `--web.listen-address=${ADDRESS}`,
    ]);
  }

  /** Returns the accelerated alerts that are pending or firing. */
  async alerts(): Promise<readonly Alert[]> {
    const response = await fetch(`http://${ADDRESS}/api/v1/alerts`);
    const { data } = (await response.json()) as { readonly data: { readonly alerts: readonly Alert[] } };
    return data.alerts.filter(({ labels }) => /^Funknode/.test(labels.alertname) && !OVERLOAD.test(labels.alertname));
  }

  /** Returns the names of the real alerts with this severity that have fired at any time since `sinceMs`. */
  async firedSince(sinceMs: number, severity: string): Promise<string[]> {
    const series = `ALERTS{alertstate="firing",severity=~"${severity}",alertname=~"Real.*"}`;
    const found = await query(`http://${ADDRESS}`, `last_over_time(${series}[${Date.now() - sinceMs}ms]) or vector(0)`);
    assert.notEqual(found.length, 0, 'Prometheus did not respond');
    return found.flatMap(({ metric }) => metric['alertname'] ?? []).filter((name) => !OVERLOAD.test(name));
  }

  /** Evaluates the dashboard's total of shards. */
  async dashboardShards(): Promise<number> {
    const quoted = /"sum\(funknode_sharding_shards_owned.*?\)"/.exec(readShipped('grafana/funknode.json'))?.[0];
    const expression = (JSON.parse(quoted ?? '') as string).replace(/\$\w+/g, '.*');
    return Number((await query(`http://${ADDRESS}`, expression))[0]?.value[1]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#process.stop();
  }
}
