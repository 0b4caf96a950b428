/** Tests round-trip times and reachability between real Serf agents and funknodes, as reported by both sides. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { formatEndpoint } from '../../src/model/endpoint.ts';
import { until } from '../support/until.ts';
import { FunknodeProgram } from './funknode-program.ts';
import { runProgram, skipWithout } from './peer.ts';
import { freePort } from '../support/ports.ts';
import { SerfAgent } from './serf-agent.ts';

/**
 * The upper bound for estimates on one machine. A new coordinate estimates 0.02 ms and one that has not converged
 * estimates a few milliseconds, but a busy machine adds its own delays.
 */
const LOOPBACK_MS_MAX = 1_000;
const WAIT_TIMEOUT_MS = 60_000;

function estimate(line: string): number {
  const found = /^Estimated (\S+) <-> (\S+) rtt: (\d+\.\d{3}) ms$/m.exec(line);
  assert.ok(found !== null, line);
  return Number(found[3]);
}

describe('a cluster with a real Serf agent', { skip: skipWithout('serf'), timeout: 120_000 }, () => {
  let s1: SerfAgent;
  let f1: FunknodeProgram;
  let f2: FunknodeProgram;
  let f1Rpc: string;

  before(async () => {
    s1 = await SerfAgent.start('s1', ['-tag', 'role=web']);
    f1Rpc = `127.0.0.1:${await freePort()}`;
    const join = ['--join', formatEndpoint(s1.address), '--tag', 'zone=a'];
    f1 = await FunknodeProgram.start('f1', ['--bootstrap', '--serf-rpc-addr', f1Rpc, ...join]);
    f2 = await FunknodeProgram.start('f2', ['--role', 'non-voter', ...join]);
    for (const peer of [s1, f1, f2]) {
      const seen = async (): Promise<string | true> => {
        const statuses = await peer.statuses();
        return statuses === 'f1:alive f2:alive s1:alive' || statuses;
      };
      await until(`${peer.name} sees all`, seen, WAIT_TIMEOUT_MS);
    }
  });

  after(async () => {
    await Promise.all([s1, f1, f2].map((peer) => peer?.kill()));
  });

  it('estimates round-trip times with serf rtt on an agent and funkctl rtt on a node', async () => {
    const asked = async (ask: () => Promise<string>): Promise<number> => {
      let last = '';
      const answered = async (): Promise<string | true> => {
        try {
          last = await ask();
          return true;
        } catch (error) {
          return String(error);
        }
      };
      await until('a round trip is known', answered, WAIT_TIMEOUT_MS);
      return estimate(last);
    };
    const theirs = await asked(() => s1.cli('rtt', 's1', 'f1'));
    const ours = await asked(() => f1.ctl('rtt', 's1', 'f1'));
    const among = await asked(() => s1.cli('rtt', 'f1', 'f2'));
    const own = await asked(() => f2.ctl('rtt', 's1'));
    for (const ms of [theirs, ours, among, own]) assert.ok(ms > 0 && ms < LOOPBACK_MS_MAX, `${ms} ms`);
    const json = JSON.parse(await f1.ctl('rtt', 's1', '--json'));
    assert.deepEqual([json.from, json.to], ['s1', 'f1']);
  });

  it('reports that the coordinate of an unknown member is not known', async () => {
    await assert.rejects(f1.ctl('rtt', 'nobody'), /the coordinate for "nobody" is not known/);
  });

  it('reaches all members in a reachability check from an agent and from a node', async () => {
    const asked = [s1.cli('reachability'), f1.ctl('reachability', '--verbose'), f2.ctl('reachability', '--json')];
    const [theirs, shown, json] = (await Promise.all(asked)) as [string, string, string];
    assert.match(theirs, /Successfully contacted all live nodes/);
    assert.match(shown, /^Total members: 3, live members: 3$/m);
    for (const name of ['s1', 'f1', 'f2']) assert.match(shown, new RegExp(`^\tAck from '${name}'$`, 'm'));
    assert.match(shown, /^Successfully contacted all live nodes$/m);
    const { acked, missing, unexpected } = JSON.parse(json);
    assert.deepEqual([acked.sort(), missing, unexpected], [['f1', 'f2', 's1'], [], []]);
  });

  it('filters members by name, status and tag, matching whole values only', async () => {
    const names = async (...args: readonly string[]): Promise<string[]> => {
      const { members } = JSON.parse(await f1.ctl('members', '--json', ...args)) as { members: { name: string }[] };
      return members.map(({ name }) => name);
    };
    assert.deepEqual(await names('--name', 'f.'), ['f1', 'f2']);
    assert.deepEqual(await names('--name', 'f'), []);
    assert.deepEqual(await names('--name', 'f1|s.*', '--status', 'alive'), ['f1', 's1']);
    assert.deepEqual(await names('--status', 'failed|left'), []);
    assert.deepEqual(await names('--tag', 'zone=a', '--name', '.1'), ['f1']);
    assert.deepEqual(await names('--tag', 'role=w..'), ['s1']);
    await assert.rejects(f1.ctl('members', '--name', '('), /must be an RE2 regular expression/);
  });

  it('fails the reachability check and names a frozen member', async () => {
    s1.signal('SIGSTOP');
    try {
      await assert.rejects(f1.ctl('reachability'), (error: { stdout: string; code: number }) => {
        assert.match(error.stdout, /listed as alive, but did not respond:\n\ts1\n/);
        assert.equal(error.code, 1);
        return true;
      });
    } finally {
      s1.signal('SIGCONT');
    }
  });

  it('gives the same estimate in serf rtt and funkctl rtt for the same coordinates', async () => {
    // Each acked ping changes its sender's coordinate, so kill the other members to freeze it.
    await Promise.all([s1.kill(), f2.kill()]);
    const isSame = async (): Promise<string | true> => {
      const theirs = estimate(await runProgram('serf', ['rtt', `-rpc-addr=${f1Rpc}`, 's1', 'f1']));
      const { from, to, seconds } = JSON.parse(await f1.ctl('rtt', 's1', '--json'));
      assert.deepEqual([from, to], ['s1', 'f1']);
      const ours = Number((seconds * 1_000).toFixed(3));
      return theirs === ours || `${theirs} and ${ours} ms`;
    };
    await until('both say the same', isSame, WAIT_TIMEOUT_MS);
  });
});
