// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SWIM_TIMING } from '../../../src/core/swim/config.ts';
import { suspicionSpan } from '../../../src/core/swim/suspicion.ts';
import type { GossipNode } from '../../sim/gossip/node.ts';
import { RecordedWorld } from './recorded-world.ts';

const SECOND = 1_000;
const MINUTE = 60_000;

function node(network: RecordedWorld, n: number): GossipNode {
  return network.nodes[n - 1] as GossipNode;
}

/** Returns how long after `since` the last running node declared `name` dead. */
function noticedByAllAfter(network: RecordedWorld, name: string, since: number): number | undefined {
  const noticed = new Map<string, number>();
  for (const { at, observer, event } of network.seen) {
    if (event.kind === 'memberLeft' && event.member.name === name && at >= since) noticed.set(observer.name, at);
  }
  if (network.up.some((one) => !noticed.has(one.name))) return undefined;
  return Math.max(...noticed.values()) - since;
}

describe('a cluster', () => {
  for (const count of [3, 5, 10, 50]) {
    it(`of ${count} nodes that all join the same node converges, at the latest by push/pull, and then goes quiet`, (t) => {
      const network = new RecordedWorld({ seed: count });
      network.grow(count);
      const tookMs = network.runUntil(() => network.isAllAlive(count), { limitMs: 60 * SECOND });
      assert.ok(tookMs !== undefined, `views differ: ${network.views().join('\n')}`);
      network.run(20 * SECOND);
      const before = network.datagrams;
      network.run(10 * SECOND);
      const perNode = (network.datagrams - before) / count / 10;
      t.diagnostic(
        `converged ${Math.round(tookMs)} ms after the last join; ${perNode.toFixed(1)} datagrams/s per node`,
      );
      assert.ok(perNode < 4, 'a probe and its answer per second, no gossip without news');
      assert.deepEqual(network.falseDeaths(), []);
      assert.ok(network.isAllAlive(count));
      network.check();
    });
  }

  it('propagates new metadata to all nodes within a second or two', () => {
    const network = new RecordedWorld({ seed: 4 });
    network.cluster(20);
    network.run(10 * SECOND);
    network.give(node(network, 7), { kind: 'setMeta', meta: Uint8Array.of(200) });
    const known = (): boolean => network.up.every(({ swim }) => swim.member('n7')?.meta[0] === 200);
    const tookMs = network.runUntil(known, { limitMs: 10 * SECOND });
    assert.ok(tookMs !== undefined && tookMs < 3 * SECOND);
  });

  it('behaves identically for the same seed, and differently for another seed', () => {
    const traceOf = (seed: number): string => {
      const network = new RecordedWorld({ seed, loss: 0.1 });
      network.cluster(7);
      network.run(20 * SECOND);
      network.kill(node(network, 3));
      network.run(20 * SECOND);
      return `${network.trace.text} ${network.datagrams} ${network.views().join('|')}`;
    };
    assert.equal(traceOf(11), traceOf(11));
    assert.notEqual(traceOf(11), traceOf(12));
  });
});

describe('a killed node (G-5)', () => {
  for (const count of [3, 5, 10, 30]) {
    it(`is declared dead by all other nodes in a cluster of ${count} within the computed bound`, (t) => {
      const took: number[] = [];
      const { probeIntervalMs } = SWIM_TIMING.lan;
      const { minMs, maxMs } = suspicionSpan(SWIM_TIMING.lan, count);
      for (let seed = 1; seed <= 10; seed++) {
        const network = new RecordedWorld({ seed: seed * 100 + count });
        network.cluster(count);
        network.run(20 * SECOND + seed * 137);
        const victim = node(network, 2);
        const since = network.now;
        network.kill(victim);
        network.runUntil(() => noticedByAllAfter(network, victim.name, since) !== undefined, { limitMs: 2 * MINUTE });
        const tookMs = noticedByAllAfter(network, victim.name, since);
        assert.ok(tookMs !== undefined, `seed ${seed}: somebody never noticed`);
        // Some node probes it within one pass of its member list, and decides at the end of the probe interval, which
        // failed probes stretch through local health. The suspicion follows, unconfirmed in the worst case, and then
        // gossip.
        const boundMs = (count + 3) * probeIntervalMs + (count < 4 ? minMs : maxMs) + 3 * SECOND;
        assert.ok(tookMs <= boundMs, `seed ${seed}: ${tookMs} ms, bound ${boundMs} ms`);
        assert.deepEqual(network.falseDeaths(), []);
        took.push(tookMs);
      }
      took.sort((a, b) => a - b);
      const seconds = took.map((ms) => (ms / 1_000).toFixed(1));
      t.diagnostic(`noticed by all: median ${seconds[5]} s, slowest ${seconds[9]} s`);
    });
  }

  it('becomes a member again if it returns at the same address with incarnation 1', () => {
    const network = new RecordedWorld({ seed: 21 });
    network.cluster(5);
    network.run(10 * SECOND);
    network.kill(node(network, 3));
    network.run(25 * SECOND);
    const again = network.start(3);
    network.join(again, node(network, 1));
    const back = (): boolean => network.up.every(({ swim }) => swim.member('n3')?.state === 'alive');
    assert.ok(network.runUntil(back, { limitMs: 20 * SECOND }) !== undefined, again.view());
    network.run(10 * SECOND);
    assert.ok(network.isAllAlive(5));
  });

  it('is seen by all nodes within one probe round after it returns, even if most members are dead', () => {
    for (let seed = 1; seed <= 12; seed++) {
      const network = new RecordedWorld({ seed: 500 + seed, settings: { pushPullIntervalMs: 0 } });
      network.grow(8);
      for (const one of network.nodes) network.join(one, node(network, 1));
      network.run(5 * SECOND);
      assert.ok(network.isAllAlive(8));
      for (const n of [2, 3, 4, 5]) network.kill(node(network, n));
      const noticed = (): boolean => network.up.every(({ presentCount }) => presentCount === 4);
      assert.ok(network.runUntil(noticed, { limitMs: MINUTE }) !== undefined);
      const again = network.start(3);
      network.join(again, node(network, 1));
      const back = (): boolean => network.up.every(({ swim }) => swim.member('n3')?.state === 'alive');
      // Half of all gossip goes to dead members. A node that missed the message learns of the return when the restarted
      // member pings it.
      assert.ok(network.runUntil(back, { limitMs: 8 * SECOND }) !== undefined, `seed ${seed}`);
    }
  });

  it('reclaims its name at another port as soon as the old process is declared dead, if the delegate agrees', () => {
    const network = new RecordedWorld({ seed: 22, delegate: { mayReclaim: () => true } });
    network.cluster(5);
    network.run(10 * SECOND);
    network.kill(node(network, 3));
    network.run(500);
    const again = network.start(3, { port: 8_000 });
    network.join(again, node(network, 1));
    const back = (): boolean =>
      network.up.every(({ swim }) => {
        const row = swim.member('n3');
        return row?.state === 'alive' && row.address.port === 8_000;
      });
    const tookMs = network.runUntil(back, { limitMs: MINUTE });
    assert.ok(tookMs !== undefined, network.views().join('\n'));
    network.run(30 * SECOND);
    assert.ok(network.isAllAlive(5));
  });
});

describe('a paused node', () => {
  it('is not declared dead after a 3 s pause, and suspects no other node when it resumes', () => {
    for (let seed = 1; seed <= 5; seed++) {
      const network = new RecordedWorld({ seed });
      network.cluster(10);
      network.run(10 * SECOND);
      const sleeper = node(network, 4);
      network.pause(sleeper);
      network.run(3 * SECOND);
      network.resume(sleeper);
      network.run(30 * SECOND);
      assert.deepEqual(network.falseDeaths(), [], `seed ${seed}`);
      assert.ok(network.isAllAlive(10));
      const blamed = network.seen.filter(
        ({ observer, event }) => observer === sleeper && event.kind === 'memberSuspected',
      );
      assert.deepEqual(blamed, [], 'it could not have heard an answer');
    }
  });

  it('refutes a suspicion with a higher incarnation within a gossip interval or two of resuming (G-4)', () => {
    const network = new RecordedWorld({ seed: 5 });
    network.cluster(5);
    network.run(10 * SECOND);
    const sleeper = node(network, 2);
    const isSuspected = (): boolean => network.up.some(({ swim }) => swim.member('n2')?.state === 'suspect');
    network.pause(sleeper);
    assert.ok(network.runUntil(isSuspected, { limitMs: 20 * SECOND }) !== undefined);
    network.run(500);
    network.resume(sleeper);
    const refuted = (): boolean => network.up.every(({ swim }) => (swim.member('n2')?.incarnation ?? 0) > 1);
    const tookMs = network.runUntil(refuted, { limitMs: 10 * SECOND });
    assert.ok(tookMs !== undefined && tookMs < 1 * SECOND, `${tookMs} ms`);
    assert.deepEqual(network.falseDeaths(), []);
  });

  it('rejoins automatically if it was paused long enough to be declared dead', () => {
    const network = new RecordedWorld({ seed: 6 });
    network.cluster(5);
    network.run(10 * SECOND);
    const sleeper = node(network, 2);
    network.pause(sleeper);
    network.run(25 * SECOND);
    assert.equal(node(network, 1).swim.member('n2')?.state, 'dead');
    network.resume(sleeper);
    assert.ok(network.runUntil(() => network.isAllAlive(5), { limitMs: 30 * SECOND }) !== undefined);
  });
});

describe('a lossy network (G-6)', () => {
  it('causes no false deaths in five minutes at 25% loss, or at 10% loss without TCP pings', (t) => {
    let suspected = 0;
    for (let seed = 1; seed <= 4; seed++) {
      const tcpPing = seed % 2 === 0;
      const network = new RecordedWorld({ seed, loss: tcpPing ? 0.25 : 0.1, settings: { tcpPing } });
      network.cluster(10);
      network.run(5 * MINUTE);
      assert.deepEqual(network.falseDeaths(), [], `seed ${seed}`);
      suspected += network.seen.filter(({ event }) => event.kind === 'memberSuspected').length;
      network.loss = 0;
      assert.ok(network.runUntil(() => network.isAllAlive(10), { limitMs: MINUTE }) !== undefined);
    }
    t.diagnostic(`${suspected} suspicions in 200 node-minutes, all refuted`);
  });

  it('causes no false deaths even if it drops all datagrams, because of TCP pings', () => {
    const network = new RecordedWorld({ seed: 9, settings: { pushPullIntervalMs: 5_000 } });
    network.cluster(3);
    network.run(5 * SECOND);
    network.loss = 1;
    network.run(MINUTE);
    assert.deepEqual(network.falseDeaths(), []);
    assert.ok(network.seen.some(({ event }) => event.kind === 'datagramsBlocked'));
  });
});

describe('a partition', () => {
  it('has no lasting effect if it is shorter than the suspicions that it causes (G-1)', () => {
    const network = new RecordedWorld({ seed: 31 });
    network.cluster(6);
    network.run(10 * SECOND);
    network.partition((one) => (Number(one.name.slice(1)) <= 3 ? 1 : 2));
    network.run(4 * SECOND);
    assert.ok(network.seen.some(({ event }) => event.kind === 'memberSuspected'));
    network.heal();
    const tookMs = network.runUntil(() => network.isAllAlive(6), { limitMs: 90 * SECOND });
    assert.ok(tookMs !== undefined, network.views().join('\n'));
    assert.deepEqual(network.falseDeaths(), []);
  });

  it('in which the halves declared each other dead heals through gossip to the dead, once there is an update', () => {
    for (let seed = 1; seed <= 8; seed++) {
      const network = new RecordedWorld({ seed: 330 + seed, settings: { pushPullIntervalMs: 5_000 } });
      network.cluster(6);
      network.run(10 * SECOND);
      network.partition((one) => (Number(one.name.slice(1)) <= 3 ? 1 : 2));
      const isSplit = (): boolean => network.up.every(({ presentCount }) => presentCount === 3);
      assert.ok(network.runUntil(isSplit, { limitMs: MINUTE }) !== undefined, `seed ${seed}: nobody died`);
      network.heal();
      network.give(node(network, 1), { kind: 'setMeta', meta: Uint8Array.of(9) });
      const tookMs = network.runUntil(() => network.isAllAlive(6), { limitMs: 90 * SECOND });
      assert.ok(tookMs !== undefined, `seed ${seed}: ${network.views().join('\n')}`);
    }
  });

  it('requires a join if it lasts longer, which then restores all members (G-13)', () => {
    const network = new RecordedWorld({ seed: 32 });
    network.cluster(6);
    network.run(10 * SECOND);
    network.partition((one) => (Number(one.name.slice(1)) <= 3 ? 1 : 2));
    network.run(2 * MINUTE);
    assert.deepEqual(
      network.up.map(({ swim }) => swim.memberCount),
      [3, 3, 3, 3, 3, 3],
      'the dead were removed',
    );
    network.heal();
    network.join(node(network, 1), node(network, 5));
    assert.ok(network.runUntil(() => network.isAllAlive(6), { limitMs: MINUTE }) !== undefined);
  });
});

describe('a leave (G-7)', () => {
  it('is seen by all nodes as left, never as dead', () => {
    const network = new RecordedWorld({ seed: 41 });
    network.cluster(8);
    network.run(10 * SECOND);
    const leaver = node(network, 5);
    const request = network.leave(leaver);
    assert.ok(network.runUntil(() => leaver.replies.has(request), { limitMs: 6 * SECOND }) !== undefined);
    network.kill(leaver);
    network.run(20 * SECOND);
    for (const { swim } of network.up) assert.equal(swim.member('n5')?.state ?? 'left', 'left');
    const deaths = network.seen.filter(({ event }) => event.kind === 'memberLeft' && event.member.state === 'dead');
    assert.deepEqual(deaths, []);
  });

  it('is cleared on all nodes when the node returns, even if it rejoins through a node that has just restarted', () => {
    const network = new RecordedWorld({ seed: 42, settings: { pushPullIntervalMs: 0 } });
    network.grow(5);
    for (const one of network.nodes) network.join(one, node(network, 1));
    network.run(5 * SECOND);
    const helper = node(network, 4);
    const leaver = node(network, 5);
    const request = network.leave(leaver);
    assert.ok(network.runUntil(() => leaver.replies.has(request), { limitMs: 6 * SECOND }) !== undefined);
    for (const one of [leaver, helper]) network.kill(one);
    network.run(3 * SECOND);
    const helperAgain = network.start(4);
    const again = network.start(5);
    network.join(again, helperAgain);
    network.run(SECOND);
    network.join(helperAgain, node(network, 1));
    const back = (): boolean => network.up.every(({ swim }) => swim.member('n5')?.state === 'alive');
    assert.ok(network.runUntil(back, { limitMs: 8 * SECOND }) !== undefined, network.views().join('\n'));
  });
});

describe('two nodes with the same name (G-9)', () => {
  it('are reported as a conflict, and the first keeps the name', () => {
    const network = new RecordedWorld({ seed: 51 });
    network.cluster(4);
    network.run(5 * SECOND);
    const impostor = network.start(77, { name: 'n2' });
    network.join(impostor, node(network, 1));
    network.run(10 * SECOND);
    const conflicts = network.seen.filter(({ event }) => event.kind === 'nameConflict');
    assert.ok(conflicts.some(({ observer }) => observer.name === 'n1'));
    for (const one of network.up) {
      if (one !== impostor) assert.equal(one.swim.member('n2')?.address.host, '10.0.0.2');
    }
  });
});

describe('a random history', () => {
  it('of pauses, crashes, leaves, partitions and loss maintains every invariant and converges (G-1, G-3)', () => {
    for (let seed = 1; seed <= 6; seed++) {
      const network = new RecordedWorld({ seed: 900 + seed, loss: 0.05, settings: { pushPullIntervalMs: 10_000 } });
      network.cluster(7);
      network.run(5 * SECOND);
      const paused = node(network, 1 + (seed % 7));
      network.pause(paused);
      network.run(2 * SECOND * seed);
      network.partition((one) => Number(one.name.slice(1)) % 2);
      network.run(3 * SECOND);
      network.resume(paused);
      network.run(4 * SECOND);
      network.heal();
      network.kill(node(network, 1 + ((seed + 1) % 7)));
      network.leave(node(network, 1 + ((seed + 2) % 7)));
      network.run(6 * SECOND);
      network.kill(node(network, 1 + ((seed + 2) % 7)));
      network.loss = 0;
      const survivors = (): boolean =>
        network.isConverged() && network.up.every(({ presentCount }) => presentCount === 5);
      assert.ok(
        network.runUntil(survivors, { limitMs: 2 * MINUTE }) !== undefined,
        `seed ${seed}: ${network.views().join('\n')}`,
      );
      network.check();
    }
  });
});
