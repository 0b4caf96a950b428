import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { it } from 'node:test';
import type { Logger } from '../../src/model/ports/logger.ts';
import { checkClock } from '../../src/node/clock-check.ts';
import { FakeNodeHandle, fakeView } from '../fake-node-handle.ts';
import { TestAuthority } from '../io/tls/test-authority.ts';

it('a node reports that its clock is off by an hour', { timeout: 120_000 }, async () => {
  const { certificate: cert, key } = new TestAuthority().node('n2').material;
  const server = createServer({ cert, key }, (_asked, answer) => answer.end()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const tags = { 'ep.http': `127.0.0.1:${(server.address() as AddressInfo).port}` };
  const members = [{ name: 'n1' }, { name: 'n2', tags }, { name: 'n3', tags }];
  const handle = new FakeNodeHandle(fakeView({ id: 'n1', members }));
  const said = (aheadMs: number): Promise<string> =>
    new Promise((resolve) => {
      const log: Logger['log'] = (_level, _event, { text }) => {
        end();
        resolve(String(text));
      };
      const logger: Logger = { log, child: () => logger };
      const end = checkClock({ handle, logger, now: () => Date.now() + aheadMs, firstMs: 1 });
    });
  assert.match(
    await said(3_600_000),
    /^this machine's clock is 1h00m ahead of the clock on n2 at 10\S+, n3 at 10\S+: correct/,
  );
  assert.match(await said(-3_600_000), /is 1h00m behind the clock on n2 at 10\S+, n3 at 10\S+/);
  server.close();
});
