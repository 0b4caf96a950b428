/** Uses a node's HTTP ports with Java, curl, nginx and Chromium, each with its default settings. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { peerOrSkip, runProgram, skipWithout } from '../../peers/peer.ts';
import { freePort } from '../../support/ports.ts';
import { SpawnedProcess } from '../../support/spawned-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';
import { openWindow, type Tab } from './support/chromium-tabs.ts';
import { startChromium } from './support/chromium.ts';
import { guideLocation, startNginx } from './support/nginx.ts';
import { BUILD, logs } from '../support/lan.ts';

const PAGES = ['/readyz', '/healthz', '/metrics', '/sd', '/status.json'];
const PUT = JSON.stringify({ key: btoa('from'), value: btoa('java') });
/** Sends each argument as a GET request, or as a POST if a body follows the URL, through one client. */
const JAVA = `import java.net.URI;
import java.net.http.*;
class Get {
  public static void main(String[] args) throws Exception {
    var client = HttpClient.newHttpClient();
    for (var arg : args) {
      var parts = arg.split(" ");
      var request = HttpRequest.newBuilder(URI.create(parts[0]));
      if (parts.length > 1) request.POST(HttpRequest.BodyPublishers.ofString(parts[1]));
      System.out.println(client.send(request.build(), HttpResponse.BodyHandlers.ofString()).statusCode());
    }
  }
}`;

describe('standard clients', () => {
  const directory = tempDir('standard-clients');
  let node: SpawnedProcess;
  let http = '';
  let etcd = '';
  const put = (key: string): Promise<unknown> =>
    fetch(`${etcd}/v3/kv/put`, { method: 'POST', body: JSON.stringify({ key: btoa(key) }) });

  before(async () => {
    const [httpPort, etcdPort] = [await freePort(), await freePort()];
    [http, etcd] = [`http://127.0.0.1:${httpPort}`, `http://127.0.0.1:${etcdPort}`];
    const ports = ['--http-endpoint', `:${httpPort}`, '--client-endpoint', `:${etcdPort}`];
    const args = ['--bootstrap', '--interface', '127.0.0.1', '--node-id', 'n1', '--data-dir', join(directory, 'data')];
    node = new SpawnedProcess(process.execPath, [BUILD.funknode, ...args, ...ports, '--log-format', 'text']);
    await logs(node, /state Operational/);
  });
  after(() => node[Symbol.asyncDispose]());

  it("Java's HttpClient reads every page, and writes through the etcd port", async (t) => {
    if (peerOrSkip(t, 'java') === undefined) return;
    writeFileSync(join(directory, 'Get.java'), JAVA);
    const write = `${etcd}/v3/kv/put ${PUT}`;
    const requests = [...PAGES.map((path) => http + path), write, `${etcd}/health`, write, `${etcd}/version`];
    const statuses = await runProgram('java', [join(directory, 'Get.java'), ...requests]);
    assert.deepEqual(statuses.trim().split('\n'), Array(requests.length).fill('200'));
  });

  it('curl may offer HTTP/2 and send large cookies, and is told why a request is refused', async (t) => {
    if (peerOrSkip(t, 'curl') === undefined) return;
    const curl = (...args: string[]): Promise<string> => runProgram('curl', ['-s', '-w', '\n%{http_code}', ...args]);
    const cookie = (bytes: number): string[] => ['-H', `Cookie: session=${'x'.repeat(bytes)}`];
    for (const url of [...PAGES.map((path) => http + path), `${etcd}/health`])
      assert.match(await curl('--http2', ...cookie(30_000), url), /\n200$/, url);
    assert.match(await curl('--http2', '-d', PUT, `${etcd}/v3/kv/put`), /"revision".*\n200$/s);
    for (const url of [http, etcd]) assert.match(await curl(...cookie(70_000), url), /exceed 64 KiB\n\n431$/);
  });

  it('the console works in ten tabs, each of which catches up when it returns', {
    skip: skipWithout('chromium'),
  }, async () => {
    await using window = await openWindow();
    const shows = (text: string): string => `document.body.textContent.includes('${text}')`;
    const tabs: Tab[] = [];
    for (let count = 0; count < 10; count++) {
      const tab = await window.open(`${http}/#/keys`);
      await put(`tab-${count}`);
      await tab.waitFor(shows(`tab-${count}`));
      tabs.push(tab);
    }
    for (const [index, tab] of tabs.entries()) {
      await tab.waitFor('document.hidden');
      await put(`later-${index}`);
      await tab.bringToFront();
      await tab.waitFor(`${shows(`later-${index}`)} && document.querySelector('.fresh.live') !== null`);
    }
    // A hidden tab still notices that its node is gone.
    node.signal('SIGSTOP');
    await tabs[0]?.waitFor(`document.hidden && ${shows('Not connected')}`).finally(() => node.signal('SIGCONT'));
  });

  it("the console names the setting that nginx needs, and works with the guide's", {
    skip: skipWithout('chromium') || skipWithout('nginx'),
  }, async (t) => {
    const [plain, configured] = [await freePort(), await freePort()];
    await using _nginx = startNginx(`server { listen 127.0.0.1:${plain}; location / { proxy_pass ${http}; } }
      server { listen 127.0.0.1:${configured}; ${guideLocation(http)} }`);
    await until('nginx listens', () =>
      fetch(`http://127.0.0.1:${plain}/readyz`).then(
        ({ ok }) => ok,
        () => false,
      ),
    );
    // To `localhost`, a browser would send `Sec-Fetch-Site`, which makes the setting unnecessary.
    const browser = await startChromium(['--host-resolver-rules=MAP ops.internal 127.0.0.1']);
    t.after(() => browser.close());
    const page = await (await browser.newContext({ viewport: { width: 1000, height: 700 } })).newPage();
    await page.goto(`http://ops.internal:${plain}/#/member/n1`);
    await page.getByText('proxy_set_header Host $http_host;').first().waitFor();
    await page.goto(`http://ops.internal:${configured}/#/member/n1`);
    await page.locator('th:text-is("Applied log index")').waitFor();
    assert.equal(await page.getByText('cross-site').count(), 0);

    const drain = ['-s', '-H', 'Content-Type: application/json', '-d', '{"method":"funk.v1.Node/Drain","request":{}}'];
    const post = (header: string): Promise<string> =>
      runProgram('curl', [...drain, '-w', '%{http_code}', '-H', header, `http://127.0.0.1:${configured}/console/ask`]);
    assert.match(await post('Origin: http://other.example'), /cross-site.*403$/s);
    assert.match(await post('Host: localhost'), /403$/);
  });
});
