/**
 * Tests the health check for an application that runs next to a node, including what it publishes and what its probes
 * detect.
 */
import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { after, describe, it } from 'node:test';
import { resolveNodeConfig } from '../../../src/config/node-config.ts';
import { ApplicationCheck, createProbe } from '../../../src/node/ownership/application-check.ts';
import { LineLogger } from '../../servers/metrics/sample-node.ts';

describe('the application check', () => {
  it('requires consecutive results to change state in either direction, except for the first success', async () => {
    const told: (string | undefined)[] = [];
    const handle = {
      setTags: async (tags: ReadonlyMap<string, string | undefined>) => void told.push(tags.get('fn.app')),
    };
    const config = resolveNodeConfig({ interface: '127.0.0.1', appCheckThreshold: 2 });
    const probe = async (): Promise<undefined> => undefined;
    const check = new ApplicationCheck({ handle, config, probe, logger: new LineLogger() });
    const take = async (outcomes: string): Promise<string> => {
      for (const outcome of outcomes) await check.take(outcome === '+' ? undefined : 'it is ill');
      return told
        .splice(0)
        .map((state) => state ?? 'well')
        .join(' ');
    };
    assert.equal(await take('-+'), 'well');
    assert.equal(await take('-+-'), 'doubt well doubt');
    assert.equal(await take('-'), 'down');
    assert.equal(await take('+-+'), '');
    assert.equal(await take('+'), 'well');
  });

  it('starts a check in every interval, even if each check takes the whole interval', async (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] });
    const told: (string | undefined)[] = [];
    const handle = {
      setTags: async (tags: ReadonlyMap<string, string | undefined>) => void told.push(tags.get('fn.app')),
    };
    const config = resolveNodeConfig({ interface: '127.0.0.1' });
    const probe = (): Promise<string> =>
      new Promise((resolve) => setTimeout(() => resolve('it hangs'), config.appCheckInterval));
    using check = new ApplicationCheck({ handle, config, probe, logger: new LineLogger() });
    check.start();
    for (let turn = 0; turn < config.appCheckThreshold; turn++) {
      assert.deepEqual(told, []);
      t.mock.timers.tick(config.appCheckInterval);
      await new Promise(setImmediate);
    }
    assert.deepEqual(told, ['down']);
  });

  it('probes health with an HTTP request, a command or a heartbeat', async () => {
    const server = createServer((request, response) => {
      if (request.url === '/hangs') return;
      response.statusCode = request.url === '/well' ? 204 : 503;
      response.end();
    }).listen(0, '127.0.0.1');
    after(() => server.close().closeAllConnections());
    await new Promise((resolve) => server.once('listening', resolve));
    const base = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    let beats = 0;
    const ask = (check: string, timeoutMs = 60_000): Promise<string | undefined> =>
      createProbe(
        check,
        timeoutMs,
        () => beats,
        () => process.env,
      )();
    assert.equal(await ask(`${base}/well`), undefined);
    assert.match((await ask(`${base}/ill`)) ?? '', /ill returned status 503/);
    assert.match((await ask(`${base}/hangs`, 50)) ?? '', /not respond within 50ms/);
    assert.equal(await ask('exit 0'), undefined);
    assert.match((await ask('exit 3')) ?? '', /exited with 3/);
    assert.match((await ask('node -e "setTimeout(Object, 60000)"', 50)) ?? '', /not exit within 50ms/);
    const heard = createProbe(
      'heartbeat',
      1_000,
      () => beats,
      () => ({}),
    );
    assert.match((await heard()) ?? '', /no heartbeat/);
    beats += 1;
    assert.equal(await heard(), undefined);
  });
});

it('an address without http:// is not accepted as a command', () => {
  const given = (appCheck: string) => () => resolveNodeConfig({ interface: '127.0.0.1', appCheck });
  for (const wrong of ['127.0.0.1:8080/health', 'localhost:80', '']) assert.throws(given(wrong), /appCheck/, wrong);
  for (const right of ['http://127.0.0.1:8080/health', 'curl localhost:80', '/bin/check', 'heartbeat'])
    assert.doesNotThrow(given(right), right);
});
