/** Tests routers with many open or canceled requests. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { describe, it } from 'node:test';
import { budget } from '../../budget.ts';
import { until } from '../../support/until.ts';
import { FakeCluster } from './fake-cluster.ts';
import { WordClient, type WordServer, wordServers, WORDS } from './grpc-rig.ts';
import { httpPair, OWNED } from './http-rig.ts';

describe('routing under load', { timeout: 300_000 }, () => {
  it('forwards a request while more than 1,024 responses from its owner are open', async (t) => {
    const streams = budget({ full: 1_100, long: 4_000 });
    const { forwarder } = await httpPair(t, (routing) =>
      routing.handler(OWNED, ({ url }, response) => (url === '/events' ? response.write('a') : response.end('next'))),
    );
    for (let opened = 0; opened < streams; opened += 100) {
      const sockets = Array.from({ length: 100 }, () => forwarder.connect());
      t.after(() => sockets.map((socket) => socket.destroy()));
      for (const socket of sockets) socket.write('GET /events HTTP/1.1\r\nHost: shop\r\n\r\n');
      for (const [head] of await Promise.all(sockets.map((socket) => once(socket, 'data'))))
        assert.match(String(head), /^HTTP\/1\.1 200 /);
    }
    assert.equal(String((await forwarder.raw('GET / HTTP/1.1')).body), 'next');
  });

  it("keeps other callers' gRPC calls alive while thousands are canceled at the same time", async (t) => {
    const ids = ['n1', 'n2'];
    const servers = await wordServers(new FakeCluster(ids), ids, { waitMsMax: 60_000 });
    const [forwarder, owner] = servers as [WordServer, WordServer];
    // Each caller stays below the reset limit on its own connection.
    const callers = Array.from({ length: budget({ full: 6, long: 60 }) }, () => new WordClient(forwarder));
    const bystander = new WordClient(forwarder);
    t.after(() => [bystander, ...callers, ...servers].map((each) => each.close()));
    const { path, requestSerialize, responseDeserialize } = WORDS.Talk;
    const talk = bystander.client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize);
    let broken: unknown;
    talk.on('error', (error) => (broken = error));
    talk.write({ shard: 1, text: 'before' });
    await once(talk, 'data');
    let open = 0;
    owner.handlers.say = (call) => {
      open += 1;
      call.once('cancelled', () => (open -= 1));
    };
    const cancels = callers.flatMap((caller) =>
      Array.from({ length: 500 }, () => {
        const controller = new AbortController();
        void caller.say(1, 'cancelled', { signal: controller.signal, timeoutMs: 300_000 });
        return controller;
      }),
    );
    await until(() => open === cancels.length);
    for (const controller of cancels) controller.abort();
    await until(() => open === 0);
    assert.equal(broken, undefined);
    talk.write({ shard: 1, text: 'after' });
    assert.equal((await once(talk, 'data'))[0].text, 'after');
    delete owner.handlers.say;
    assert.equal((await bystander.say(1, 'next', { timeoutMs: 60_000 })).echo?.node, 'n2');
    await until(() => forwarder.routing.connections <= 2);
  });
});
