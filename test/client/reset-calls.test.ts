/** Tests what a caller learns if the server has received a management call, and then resets its stream. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { constants, createServer, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { describe, it } from 'node:test';
import { connectManagement } from '../../src/client.ts';
import { fakeMember } from '../fake-node-handle.ts';
import { clusterOfTwo } from '../servers/management/cluster-of-two.ts';

describe('a management call whose stream is reset', () => {
  for (const code of ['NO_ERROR', 'PROTOCOL_ERROR', 'INTERNAL_ERROR', 'CANCEL'] as const)
    it(`with ${code} has an unknown outcome, whether or not it was forwarded`, async (t) => {
      let received = 0;
      const server = createServer().on('stream', (stream: ServerHttp2Stream, headers) => {
        if (!headers[':path']?.endsWith('/RemoveNode'))
          return stream.respond({ 'content-type': 'application/grpc', 'grpc-status': 12 }, { endStream: true });
        stream.on('error', () => undefined);
        stream.resume().on('end', () => {
          received += 1;
          stream.close(constants[`NGHTTP2_${code}`]);
        });
      });
      t.after(() => server.close());
      await once(server.listen(0, '127.0.0.1'), 'listening');
      const { port } = server.address() as AddressInfo;
      using direct = await connectManagement({ host: '127.0.0.1', port });
      await assert.rejects(direct.removeNode('n3'), { code: 'FUNK_UNREACHABLE' });

      await using cluster = await clusterOfTwo();
      const tags = { 'ep.clusterfunk.management': `127.0.0.1:${port}` };
      cluster.follower.handle.change({ members: [fakeMember({ name: 'n1', tags })] });
      using forwarding = await connectManagement(cluster.follower.address);
      await assert.rejects(forwarding.removeNode('n3'), { code: 'FUNK_TIMED_OUT', message: /may still take effect/ });
      assert.equal(received, 2);
    });
});
