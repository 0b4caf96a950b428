/** Stops real processes that combine a routed HTTP server, entities and recipes, in both thread modes. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { Agent, createServer, get, type IncomingMessage } from 'node:http';
import { describe, it, type TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { FunkNode, type NodeOptions } from '../../src/index.ts';
import { HttpRouting, ShardRouter } from '../../src/routing.ts';
import { freePort } from '../support/ports.ts';
import { SpawnedProcess } from '../support/spawned-process.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import type { ServiceOptions } from './programs/stopping-service.ts';

const PROGRAM = fileURLToPath(new URL('./programs/stopping-service.js', import.meta.url));
const HOST = '127.0.0.1';
const WAIT_MS = 60_000;
const NO_JOBS = { waiting: 0, active: 0, delayed: 0, failed: 0 };

class Service {
  readonly lines: string[] = [];
  readonly process: SpawnedProcess;
  readonly url: string;

  constructor(t: TestContext, options: ServiceOptions) {
    this.url = `http://${HOST}:${options.port}`;
    this.process = new SpawnedProcess(process.execPath, [PROGRAM, JSON.stringify(options)]);
    this.process.onLine((line) => this.lines.push(line));
    t.after(() => this.process.kill());
  }

  async prints(line: string): Promise<void> {
    await this.process.waitUntil(line, () => this.lines.includes(line) || undefined, WAIT_MS);
  }

  async get(path: string): Promise<unknown> {
    return await (await fetch(this.url + path)).json();
  }

  async stop(): Promise<void> {
    this.process.signal('SIGTERM');
    assert.equal(await this.process.exitCode(WAIT_MS), 0);
    assert.ok(this.lines.includes('closed'));
  }
}

/** Returns a function that starts the processes of one cluster, with the same data each time. */
async function cluster(
  t: TestContext,
  size: number,
  { node, ...options }: Omit<ServiceOptions, 'port'>,
): Promise<() => Promise<[Service, ...Service[]]>> {
  const all: ServiceOptions[] = [];
  const join: string[] = [];
  for (let index = 0; index < size; index++) {
    const serfEndpoint = `${HOST}:${await freePort()}`;
    join.push(serfEndpoint);
    const own: NodeOptions = {
      nodeId: `n${index}`,
      dataDir: tempDir('stop'),
      serfEndpoint,
      join,
      bootstrapExpect: size,
    };
    const common = { clusterName: 'stop', interface: HOST, shardHash: 'murmur3', shards: 12 } as const;
    all.push({ ...options, port: await freePort(), node: { ...common, ...own, ...node } });
  }
  return async () => {
    const services = all.map((one) => new Service(t, one)) as [Service, ...Service[]];
    await Promise.all(services.map((service) => service.prints('ready')));
    return services;
  };
}

for (const thread of ['own', 'caller'] as const)
  describe(`stopping a service whose node has the thread "${thread}"`, () => {
    it('node.stop() alone finishes the running job, lets the process exit, and frees the singleton', async (t) => {
      const start = await cluster(t, 1, { node: { thread }, stop: 'node' });
      const [first] = await start();
      await first.get('/pay?jobMs=1000');
      await first.prints('job started');
      await first.stop();
      const events = ['closed', 'job finished', 'job started', 'ready', 'request started', 'singleton started'];
      assert.deepEqual(first.lines.toSorted(), events);
      const [second] = await start();
      assert.deepEqual(await second.get('/counts'), NO_JOBS);
      await second.process.waitUntil('the singleton', () => second.lines.find((one) => /^singleton/.test(one)), 20_000);
    });

    it('stopping all three processes together repeats no job', async (t) => {
      const start = await cluster(t, 3, { node: { thread }, stop: 'shutDown' });
      const services = await start();
      const count = (line: string): number => services.filter(({ lines }) => lines.includes(line)).length;
      await until('all nodes vote', async () => (await services[0].get('/voters')) === 3, WAIT_MS);
      await services[0].get('/pay?jobMs=4000');
      await until('the job starts', () => count('job started') === 1, WAIT_MS);
      await Promise.all(services.map((service) => service.stop()));
      assert.equal(count('job finished'), 1);
      const restarted = await start();
      assert.deepEqual(await restarted[0].get('/counts'), NO_JOBS);
      assert.ok(restarted.every(({ lines }) => !lines.includes('job started')));
    });
  });

describe('routing.shutDown', () => {
  for (const stop of ['shutDown', 'hook'] as const)
    it(`drains, and lets a request without a shard use entities and recipes (${stop})`, async (t) => {
      const start = await cluster(t, 1, { node: {}, stop, drainMs: 2_000 });
      const [service] = await start();
      const agent = new Agent({ keepAlive: true });
      t.after(() => agent.destroy());
      const connectionHeader = async (): Promise<string | undefined> => {
        const [response] = (await once(get(`${service.url}/counts`, { agent }), 'response')) as [IncomingMessage];
        assert.equal(response.resume().statusCode, 200);
        return response.headers.connection;
      };
      assert.equal(await connectionHeader(), 'keep-alive');
      const paying = service.get('/pay?afterMs=3000');
      await service.prints('request started');
      const stopping = service.stop();
      await until(`clients are asked to reconnect`, async () => (await connectionHeader()) === 'close');
      assert.equal(await paying, 1);
      await stopping;
      assert.equal(service.lines.includes('job started'), false);
      const [restarted] = await start();
      await restarted.prints('job finished');
    });

  it('closes upgraded connections and endless responses, and reports the latter', async (t) => {
    const [service] = await (await cluster(t, 1, { node: {}, stop: 'shutDown', graceMs: 200 }))();
    const [stream] = (await once(get(`${service.url}/stream`), 'response')) as [IncomingMessage];
    const isCutOff = assert.rejects(stream.toArray(), { code: 'ECONNRESET' });
    const [, socket] = await once(get(service.url, { headers: { connection: 'upgrade', upgrade: 'x' } }), 'upgrade');
    await Promise.all([service.stop(), once(socket.resume(), 'close'), isCutOff]);
    assert.match(service.lines.join('\n'), /did not finish within graceMs \(200\): 1/);
  });

  it('hands the singleton over at once, so that a kill during the drain does not stall it', async (t) => {
    const start = await cluster(t, 1, { node: {}, stop: 'shutDown', drainMs: 60_000 });
    const [first] = await start();
    await first.prints('singleton started');
    first.process.signal('SIGTERM');
    await until('the singleton is released', async () => (await first.get('/singletons')) === 0);
    first.process.kill();
    await first.process.ended;
    const [second] = await start();
    await second.process.waitUntil('the singleton', () => second.lines.find((one) => /^singleton/.test(one)), 20_000);
  });

  it('checks its arguments, and stops the node at once if the server never listened', async (t) => {
    const node = new FunkNode({ interface: HOST, inMemory: true, bootstrap: true, thread: 'caller' });
    t.after(() => node.stop());
    await node.start();
    const server = createServer();
    const withHandle = new HttpRouting(new ShardRouter({ handle: node.handle }, { service: 'shop' }));
    await assert.rejects(withHandle.shutDown(server, { drainMs: 0 }), /create it with the FunkNode itself/);
    const routing = new HttpRouting(new ShardRouter(node, { service: 'shop' }));
    await assert.rejects(routing.shutDown({ server } as never, { drainMs: 0 }), /such as Fastify's app\.server/);
    await assert.rejects(routing.shutDown(server, { drainMs: -1 }), /drainMs/);
    await Promise.all([routing.shutDown(server, { drainMs: 600_000 }), routing.shutDown(server, { drainMs: 600_000 })]);
    assert.equal(node.state, 'Stopping');
  });
});
