/** Tests the metrics and the list of targets with Prometheus's own tool. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { execFile, spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { promisify } from 'node:util';
import { createHttpServer } from '../../../src/servers/metrics/http-server.ts';
import { failTest } from '../../fake-failures.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { peerOrSkip } from '../../peers/peer.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { LineLogger, sampleMetrics } from './sample-node.ts';

describe('promtool', () => {
  it('accepts the metric names', async (test) => {
    const promtool = peerOrSkip(test, 'promtool');
    if (promtool === undefined) return;
    const { body } = await sampleMetrics().render('text');
    const checked = spawnSync(promtool, ['check', 'metrics'], { input: body, encoding: 'utf8', timeout: 20_000 });
    assert.equal(checked.status, 0, `${checked.stdout}${checked.stderr}`);
  });

  it('fetches /sd and turns it into targets', { timeout: 30_000 }, async (test) => {
    const promtool = peerOrSkip(test, 'promtool');
    if (promtool === undefined) return;
    const targets = ['10.0.0.1:7950', '10.0.0.2:9100', '[fd00::3]:7950', 'db.internal:9187'];
    const members = targets.map((target, at) => ({ name: `n${at + 1}`, tags: { 'ep.http': target } }));
    const server = await createHttpServer({
      handle: new FakeNodeHandle(fakeView({ id: 'n1', members })),
      reportFailure: failTest,
      endpoint: { host: '127.0.0.1', port: 0 },
      metrics: undefined,
      logger: new LineLogger(),
    });
    test.after(() => server.close());
    const folder = tempDir('sd');
    const file = join(folder, 'prometheus.yml');
    const url = `http://127.0.0.1:${server.local.port}/sd`;
    writeFileSync(
      file,
      `scrape_configs:\n  - job_name: funknode\n    http_sd_configs: [{ url: "${url}", refresh_interval: 1s }]\n`,
    );
    const argv = ['check', 'service-discovery', '--timeout=3s', file, 'funknode'];
    const { stdout } = await promisify(execFile)(promtool, argv, { timeout: 20_000, cwd: folder });
    for (const target of targets) assert.ok(stdout.includes(`"__address__": "${target}"`), stdout);
    assert.ok(stdout.includes('"node": "n1"') && stdout.includes('"node_kind": "voter"'), stdout);
  });
});
