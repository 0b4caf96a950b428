/**
 * Tests that the bundled dashboard and alert rules are complete and well laid out, and refer only to things that exist.
 */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { peerOrSkip } from '../../peers/peer.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { ROOT } from '../../tools/source-tree.ts';
import { describeFamilies, sampleMetrics } from './sample-node.ts';
import { type Dashboard, filledIn, type GridPos, panelsOf } from './dashboard-model.ts';

const FOLDER: string = join(ROOT, 'grafana/');
const dashboards: Dashboard[] = readdirSync(FOLDER)
  .filter((name) => name.endsWith('.json'))
  .map((name) => JSON.parse(readFileSync(join(FOLDER, name), 'utf8')) as Dashboard);

const alerts: string = readFileSync(join(FOLDER, 'alerts.yaml'), 'utf8');

function expressionsOf(dashboard: Dashboard): string[] {
  return panelsOf(dashboard).flatMap(({ targets }) => (targets ?? []).map(({ expr }) => expr));
}

function overlap(a: GridPos, b: GridPos): boolean {
  return a.x < b.x + b.w && b.x < a.x + a.w && a.y < b.y + b.h && b.y < a.y + a.h;
}

describe('the Grafana dashboard', () => {
  it('has a unique UID and unique panel IDs', () => {
    assert.ok(dashboards.length >= 1);
    assert.equal(new Set(dashboards.map(({ uid }) => uid)).size, dashboards.length);
    for (const panels of dashboards.map(panelsOf))
      assert.equal(new Set(panels.map(({ id }) => id)).size, panels.length);
  });

  it('has no overlapping or out-of-bounds panels, and no empty rows', () => {
    for (const { panels = [] } of [...dashboards, ...dashboards.flatMap(panelsOf)]) {
      for (const [at, panel] of panels.entries()) {
        const { x, w, h } = panel.gridPos;
        assert.ok(x >= 0 && w > 0 && h > 0 && x + w <= 24, panel.title);
        for (const other of panels.slice(at + 1)) {
          assert.ok(!overlap(panel.gridPos, other.gridPos), `${panel.title} lies on ${other.title}`);
        }
        if (panel.type === 'row') assert.ok(panel.collapsed && panel.panels?.length, panel.title);
      }
    }
  });

  it('gives every panel a unit, a description, a unique title and at least one query', () => {
    for (const panels of dashboards.map(panelsOf)) {
      assert.equal(new Set(panels.map(({ title }) => title)).size, panels.length);
      for (const panel of panels.filter(({ type }) => type !== 'row')) {
        assert.ok((panel.fieldConfig?.defaults.unit ?? '') !== '', `${panel.title} has no unit`);
        assert.ok(panel.description, `${panel.title} has no description`);
        const ids = (panel.targets ?? []).map(({ refId }) => refId);
        assert.ok(ids.length > 0 && new Set(ids).size === ids.length, panel.title);
      }
    }
  });

  it('starts with the state of one cluster', () => {
    const [dashboard = assert.fail()] = dashboards;
    assert.equal(
      dashboard.panels.flatMap(({ type, title }) => (type === 'row' ? [] : [title])).join(', '),
      'Current problems, Nodes up, Leader, Spare voters, Unserved shards, Errors, Write latency, Store use',
    );
    const single = dashboard.templating.list.filter(({ includeAll }) => !includeAll).map(({ name }) => name);
    assert.deepEqual(single, ['datasource', 'job', 'namespace', 'cluster']);
    // Static targets have no cluster label.
    for (const [selector] of expressionsOf(dashboard)
      .join(' ')
      .matchAll(/\b(?:(?:funknode|process|nodejs)_\w+|up)\b(?:\{.*?\})?/g))
      assert.match(selector, /\{job="\$job",namespace="\$namespace",instance=~"\$\w+"(?!.*cluster=)/);
  });

  it('defines every variable that it uses', () => {
    for (const dashboard of dashboards) {
      const defined = new Set(dashboard.templating.list.map(({ name }) => name));
      const used = JSON.stringify(dashboard).matchAll(/\$\{?([a-z]\w*)\}?/g);
      for (const [, name = ''] of used) assert.ok(defined.has(name), `$${name}`);
    }
  });

  it('uses only metrics, states and kinds that exist', async () => {
    const metrics = sampleMetrics();
    const { body } = await metrics.render('text', 1);
    const families = await describeFamilies();
    metrics.close();
    const samples = body.split('\n').filter((line) => line !== '' && !line.startsWith('#'));
    const series = new Set(samples.map((line) => line.slice(0, line.search(/[{ ]/))));
    // The garbage collection family exists, but has no samples before the first collection.
    for (const { name, type } of families) {
      if (type === 'histogram') for (const part of ['bucket', 'sum', 'count']) series.add(`${name}_${part}`);
    }
    for (const dashboard of dashboards) {
      const queries = dashboard.templating.list.map(({ query }) => JSON.stringify(query));
      for (const text of [...expressionsOf(dashboard), ...queries]) {
        for (const [name] of text.matchAll(/\b(?:funknode|process|nodejs)_[a-z0-9_]+/g)) {
          assert.ok(series.has(name), `${name} does not exist`);
        }
        for (const [, name = '', label = '', value = ''] of text.matchAll(/\b(\w+)\{[^}]*?\b(state|kind)="(\w+)"/g)) {
          assert.ok(
            samples.some((line) => line.startsWith(name) && line.includes(`${label}="${value}"`)),
            text,
          );
        }
      }
    }
    for (const [name] of alerts.matchAll(/\bfunknode_[a-z0-9_]+/g))
      assert.ok(series.has(name) || families.some((family) => family.name === name), `${name} does not exist`);
  });

  it('has only expressions that promtool can parse', (test) => {
    const promtool = peerOrSkip(test, 'promtool');
    if (promtool === undefined) return;
    const folder = tempDir('rules');
    const rules = dashboards
      .flatMap(expressionsOf)
      .map((expr, at) => ({ record: `dashboard:expression:${at}`, expr: filledIn(expr) }));
    const file = join(folder, 'rules.yml');
    // JSON is valid YAML.
    writeFileSync(file, JSON.stringify({ groups: [{ name: 'dashboard', rules }] }));
    const checked = spawnSync(promtool, ['check', 'rules', file], { encoding: 'utf8', timeout: 20_000 });
    assert.equal(checked.status, 0, `${checked.stdout}${checked.stderr}`);
  });

  it('counts a request or an event once, however many nodes report it, and from its first sample', (test) => {
    const promtool = peerOrSkip(test, 'promtool');
    if (promtool === undefined) return;
    const counter = (name: string, node: string, labels: string, perSecond: number): object => ({
      series: `funknode_${name}_total{job="funknode",instance="${node}:7950",${labels}}`,
      values: `0+${15 * perSecond}x8`,
    });
    const routed = (from: string, to: string, perSecond: number): object =>
      counter('routing_requests', from, `service="web",method="GET",destination="${to}"`, perSecond);
    const queueOn = (node: string, viewRank: number, items: number): object[] => {
      const target = `job="funknode",instance="${node}:7950"`;
      return [
        { series: `funknode_health_view_rank{${target}}`, values: `${viewRank}x8` },
        { series: `funknode_recipes_queue_items{${target},queue="mail",state="waiting"}`, values: `${items}x8` },
      ];
    };
    const series = [
      // n1 receives 300 requests, a third for each node. n2 receives 20 more directly, and n3 has no router.
      ...['n1', 'n2', 'n3'].map((owner) => routed('n1', owner, 100)),
      routed('n2', 'n2', 120),
      { series: 'up{job="funknode",instance="n1:7950"}', values: '1x8' },
      {
        series: 'funknode_routing_refusals_total{job="funknode",instance="n1:7950",reason="moving"}',
        values: '_x6 53x2',
      },
      // n2 is cut off, so its queue length is stale.
      ...queueOn('n1', 2, 7),
      ...queueOn('n2', 1, 501),
      ...['n1', 'n2'].flatMap((node) => [
        { series: `funknode_node_info{job="funknode",instance="${node}:7950",node="${node}"}`, values: '1x8' },
        counter('management_requests', node, 'method="Drain",code="NOT_FOUND"', 1),
        counter('node_events', node, 'kind="leaderChanged"', 1),
        counter('node_events', node, 'kind="leaseLost"', 1),
      ]),
    ];
    const onEachNode = (labels: string, value = 1): Record<string, number> => ({
      [`instance="n1:7950",${labels}`]: value,
      [`instance="n2:7950",${labels}`]: value,
    });
    const expected: Record<string, Record<string, number>> = {
      'Requests by destination': { 'destination="n1"': 100, 'destination="n2"': 120, 'destination="n3"': 100 },
      'Requests by method': { 'service="web",method="GET"': 320 },
      'Management calls': onEachNode('method="Drain"'),
      'Management errors': onEachNode('method="Drain",code="NOT_FOUND"', 60),
      'Refused and retried': { 'reason="moving"': 53 },
      'Queue items': { 'queue="mail",state="waiting"': 7 },
      'Notable events': { 'kind="leaderChanged"': 60, 'kind="leaseLost"': 120 },
    };
    const panels = dashboards.flatMap(panelsOf);
    const queries = Object.entries(expected).map(([title, samples]) => ({
      expr: `round(${filledIn(panels.find((panel) => panel.title === title)?.targets?.[0]?.expr ?? '')})`,
      eval_time: '2m',
      exp_samples: Object.entries(samples).map(([labels, value]) => ({ labels: `{${labels}}`, value })),
    }));
    const file = join(tempDir('panels'), 'panels.yml');
    writeFileSync(
      file,
      JSON.stringify({ tests: [{ interval: '15s', input_series: series, promql_expr_test: queries }] }),
    );
    const tested = spawnSync(promtool, ['test', 'rules', file], { encoding: 'utf8', timeout: 20_000 });
    assert.equal(tested.status, 0, `${tested.stdout}${tested.stderr}`);
  });
});
