import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { it } from 'node:test';
import { type ClockComparison, compareClocks } from '../../../src/node/health/clock-check.ts';
import { fakeView } from '../../fake-node-handle.ts';
import { TestAuthority } from '../../io/tls/test-authority.ts';

const HOUR_MS = 3_600_000;

for (const isSecured of [false, true])
  it(`a node finds its clock wrong only if most ${isSecured ? 'secured ' : ''}peers agree`, async (test) => {
    const { certificate: cert, key } = new TestAuthority().node('n2').material;
    const listen = async (name: string, aheadMs: number) => {
      const respond: RequestListener = (_request, response) =>
        response.setHeader('date', new Date(Date.now() + aheadMs).toUTCString()).end();
      const server = isSecured ? createSecureServer({ cert, key }, respond) : createServer(respond);
      await once(server.listen(0, '127.0.0.1'), 'listening');
      test.after(() => server.close());
      return { name, tags: { 'ep.http': `127.0.0.1:${(server.address() as AddressInfo).port}` } };
    };
    const [right, wrong] = [await listen('n2', 0), await listen('n3', HOUR_MS)];
    const compare = (aheadMs: number, ...members: (typeof right)[]): Promise<ClockComparison> =>
      compareClocks(fakeView({ id: 'n1', members }).members, {
        certificate: () => (isSecured ? cert : undefined),
        wall: () => Date.now() + aheadMs,
      });
    const measure = async (...args: Parameters<typeof compare>): Promise<number> =>
      (await compare(...args)).minutesAhead;
    assert.equal(await measure(HOUR_MS, right, { ...right, name: 'n4' }), 60);
    assert.equal(await measure(-HOUR_MS, right), -60);
    assert.equal(await measure(0, { ...wrong, name: 'n0' }, right), 0);
    assert.equal(await measure(0), 0);
    const blocksTls = async (days: number): Promise<boolean> => (await compare(days * 24 * HOUR_MS, right)).blocksTls;
    assert.deepEqual(await Promise.all([-30, -0.5, 30, 100].map(blocksTls)), [isSecured, false, false, isSecured]);
  });
