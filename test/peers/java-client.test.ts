/** Tests Java's HTTP client, which offers HTTP/2 with every request, against a server that routes WebSockets too. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { it } from 'node:test';
import { httpPair, OWNED } from '../routing/server/http-rig.ts';
import { ROOT } from '../tools/source-tree.ts';
import { runProgram, skipWithout } from './peer.ts';

it('Java gets a response that is sent before its body has been read', { skip: skipWithout('javac') }, async (t) => {
  const { forwarder, owner } = await httpPair(t, (routing, server) => {
    server.on(
      'upgrade',
      routing.upgrade(OWNED, (_request, socket) => socket.destroy()),
    );
    return routing.handler(OWNED, (_request, response) => response.writeHead(413).end('too large'));
  });
  const program = join(ROOT, 'test/peers/programs/EarlyResponses.java');
  assert.equal(await runProgram('java', [program, owner.url, forwarder.url], 180_000), '{413 too large=160}\n');
});
