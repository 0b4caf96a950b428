/** Tests when the `--join` names are resolved, using a mocked timer and name service. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { NodeId } from '../../../src/model/ids.ts';
import type { NodeKind } from '../../../src/model/node/node-state.ts';
import type { Logger } from '../../../src/model/ports/logger.ts';
import { JoinRetrier } from '../../../src/servers/discovery/join-retrier.ts';
import { resolveJoin } from '../../../src/servers/discovery/resolve-join.ts';
import { FakeNodeHandle, fakeMember, fakeView } from '../../fake-node-handle.ts';

const QUIET: Logger = { log: () => undefined, child: () => QUIET };

/** Sets up two nodes of the given kind and their server, whose name resolves to `dns.address`. */
async function joined(t: TestContext, kind: NodeKind) {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const handle = new FakeNodeHandle(fakeView({ id: 'w1' }));
  const workers = ['w1', 'w2'].map((name) => fakeMember({ name, raft: '' }));
  const server = fakeMember({ name: 'server' });
  const setServer = (status: 'alive' | 'left'): void => {
    const leader = status === 'alive' && kind !== 'non-member' ? ('server' as NodeId) : undefined;
    const member = { ...server, status };
    handle.change({ kind, leader, members: [...workers, member] });
    handle.emit({ kind: status === 'alive' ? 'memberJoined' : 'memberLeft', member });
  };
  const dns = { address: '10.0.0.1', lookups: 0 };
  const addresses = async (): Promise<string[]> => {
    dns.lookups += 1;
    return [dns.address];
  };
  const pass = async (seconds: number): Promise<void> => {
    for (let second = 0; second < seconds; second++) {
      await nextTurn();
      t.mock.timers.tick(1_000);
    }
    await nextTurn();
  };
  const seeker = new JoinRetrier(handle, ['server'], QUIET, (names) =>
    resolveJoin(names, { addresses, services: async () => [] }),
  );
  seeker.start();
  setServer('alive');
  await pass(60);
  return { handle, seeker, dns, setServer, pass };
}

describe('the --join names', () => {
  for (const kind of ['voter', 'non-voter', 'non-member'] as const)
    it(`are resolved again while a ${kind} has lost its server, even though it sees another node`, async (t) => {
      const { handle, dns, setServer, pass } = await joined(t, kind);
      assert.equal(dns.lookups, 1);
      setServer('left');
      await pass(600);
      assert.ok(dns.lookups > 30 && dns.lookups < 50, `${dns.lookups} lookups in ten minutes`);
      dns.address = '10.0.0.9';
      await pass(15);
      assert.match(JSON.stringify(handle.calls.at(-1)), /"gossip":\[\{"host":"10.0.0.9","port":7946\}\]/);
      setServer('alive');
      const { lookups } = dns;
      await pass(60);
      assert.equal(dns.lookups, lookups);
    });

  it('are retried after 1, 2, 4, 8 and 15 s while the node is alone or a name fails, which is logged once', async (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] });
    for (const failures of [[], ['db: host not found']]) {
      const members = failures.length === 0 ? [{ name: 'n1' }] : [{ name: 'n1' }, { name: 'n2' }];
      const handle = new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1', members }));
      const logged: unknown[] = [];
      const logger: Logger = { log: (_level, _event, { text }) => void logged.push(text), child: () => logger };
      const lookups: number[] = [];
      let second = 0;
      const seeker = new JoinRetrier(handle, ['db'], logger, async () => {
        lookups.push(second);
        return { endpoints: [], failures, named: [] };
      });
      seeker.start();
      assert.deepEqual(handle.calls[0]?.input, { gossip: [], searched: false, named: [{ name: 'db', addresses: [] }] });
      for (second = 1; second <= 45; second++) {
        await nextTurn();
        t.mock.timers.tick(1_000);
      }
      seeker.stop();
      await nextTurn();
      assert.deepEqual([lookups, logged], [[0, 1, 3, 7, 15, 30, 45], failures]);
      assert.equal(handle.calls.length, 7, 'a lookup that ends after the stop is not reported');
    }
  });

  it('are resolved again one second after a loss, however many events follow, and then two seconds later', async (t) => {
    const { dns, setServer } = await joined(t, 'voter');
    const lookupsAfter = async (ms: number): Promise<number> => {
      t.mock.timers.tick(ms);
      await nextTurn();
      return dns.lookups - 1;
    };
    setServer('left');
    assert.equal(await lookupsAfter(999), 0);
    setServer('left');
    assert.deepEqual([await lookupsAfter(1), await lookupsAfter(1_999), await lookupsAfter(1)], [1, 1, 2]);
    setServer('left');
    assert.deepEqual([await lookupsAfter(1_000), await lookupsAfter(2_000), await lookupsAfter(3_999)], [3, 4, 4]);
  });

  it('are not resolved again for an outage shorter than a second, or after a stop', async (t) => {
    const { handle, seeker, dns, setServer, pass } = await joined(t, 'voter');
    setServer('left');
    setServer('alive');
    await pass(5);
    setServer('left');
    await nextTurn();
    seeker.stop();
    await pass(60);
    assert.deepEqual([dns.lookups, handle.listenerCount], [1, 0]);
  });
});
