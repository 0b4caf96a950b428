/** Tests when a node reports the peers that mDNS advertises, with a simulated clock, ports and responders. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { PortState } from '../../../src/io/transport/tcp-probe.ts';
import { formatHealthReport, parseHealthReport } from '../../../src/model/health/health-report.ts';
import { HealthObserver } from '../../../src/node/health/health-observer.ts';
import { PortChecks } from '../../../src/node/health/port-checks.ts';
import { type FakeMember, fakeView } from '../../fake-node-handle.ts';
import { zeroStats } from '../../fake-node-stats.ts';

const CONTACT = { respondsToRaft: false, renewsLease: false, missesGossipPings: false, missesLivenessPings: false };
const OURS = 'AAAAAAAAAAAAAAAAAAAAAA';
const THEIRS = 'ZZZZZZZZZZZZZZZZZZZZZA';
const REPORT = 'discovered=n2@10.0.0.2:7946';

/** The node n1. The fields describe the peers that it has discovered. */
class Lan {
  ids: readonly string[] = ['n2'];
  host = '10.0.0.2';
  port: PortState = 'silent';
  isRunning = true;
  isStranded = false;
  clusterId: string | undefined;
  members: readonly FakeMember[] = [];
  queries = 0;
  probes = 0;
  /** Every report that was not empty. */
  readonly reports: Set<string> = new Set();
  #now = 1_000_000;
  #heardAt = this.#now;
  readonly #ports = new PortChecks(async () => {
    this.probes += 1;
    return this.port;
  });
  readonly #observer = new HealthObserver(this.#ports, {
    peers: () =>
      this.ids.map((nodeId) => ({
        nodeId,
        instance: `demo_serf_${nodeId}`,
        endpoint: { host: this.host, port: 7946 },
        silentMs: this.#now - this.#heardAt,
        isStranded: this.isStranded,
        clusterId: this.clusterId,
      })),
    confirm: () => {
      this.queries += 1;
      if (this.isRunning) this.#heardAt = this.#now + 100;
    },
  });

  async after(seconds: number, changes: Partial<Lan> = {}): Promise<string> {
    Object.assign(this, changes);
    const view = fakeView({ id: 'n1', leader: 'n1', members: [{ name: 'n1' }, ...this.members] });
    let text = '';
    for (let second = 0; second < seconds; second++) {
      this.#now += 1_000;
      const sample = { view, stats: zeroStats(), now: this.#now, contactWith: () => CONTACT, isRequested: false };
      text = formatHealthReport(this.#observer.observe(sample)) ?? '';
      if (text !== '') this.reports.add(text);
      await this.#ports.settled();
    }
    return text;
  }
}

describe('a peer that mDNS advertises', () => {
  it('is reported for as long as a firewall drops or rejects its gossip port', async () => {
    for (const port of ['silent', 'refused'] as const) {
      const lan = new Lan();
      assert.equal(await lan.after(3, { port }), '');
      assert.equal(await lan.after(4), REPORT);
      for (let second = 0; second < 60; second++) assert.equal(await lan.after(1), REPORT);
      assert.ok(lan.queries <= 17, String(lan.queries));
      assert.equal(await lan.after(5, { port: 'open' }), '');
    }
  });

  it('is no longer reported once it has joined, withdrawn its records or stopped responding', async () => {
    const ends: readonly [number, Partial<Lan>][] = [
      [1, { members: [{ name: 'n2', raft: '' }] }],
      [1, { ids: [] }],
      [16, { isRunning: false }],
    ];
    for (const [seconds, change] of ends) {
      const lan = new Lan();
      assert.equal(await lan.after(10), REPORT);
      assert.equal(await lan.after(seconds, change), '');
    }
  });

  it('is never reported if it has crashed and only its records remain', async () => {
    const lan = new Lan();
    await lan.after(120, { isRunning: false, members: [{ name: 'n2', raft: '', status: 'failed' }] });
    assert.deepEqual([[...lan.reports], lan.queries], [[], 4]);
  });

  it('is reported if it is a failed member that still runs', async () => {
    assert.equal(await new Lan().after(10, { members: [{ name: 'n2', raft: '', status: 'failed' }] }), REPORT);
  });

  it('is reported if it is a voter whose firewall rejects connections, as if it had exited', async () => {
    const members: FakeMember[] = [{ name: 'n2', raft: 'Voter', status: 'failed' }];
    assert.equal(await new Lan().after(20, { port: 'refused', members }), REPORT);
  });

  it('is reported without a connection attempt if it is on a network that this node does not use', async () => {
    const lan = new Lan();
    assert.equal(await lan.after(10, { isStranded: true, host: 'fd00::2' }), 'discovered=n2@[fd00::2]:7946');
    assert.deepEqual(parseHealthReport([...lan.reports].join()).discovered, [
      { node: 'n2', address: '[fd00::2]:7946' },
    ]);
    assert.equal(lan.probes, 0);
  });

  it('is reported as another cluster for as long as it runs in one, and its port is open', async () => {
    const lan = new Lan();
    assert.equal(await lan.after(30, { port: 'open' }), '');
    assert.equal(await lan.after(30, { clusterId: OURS }), '');
    assert.equal(
      await lan.after(6, { clusterId: THEIRS, ids: ['n2', 'n3'] }),
      `clusters=${OURS}@${THEIRS}@10.0.0.2:7946`,
    );
    assert.equal(await lan.after(16, { isRunning: false }), '');
    assert.equal(lan.reports.size, 1);
  });

  it('causes a bounded amount of work, however many there are', async () => {
    const lan = new Lan();
    const text = await lan.after(8, { ids: Array.from({ length: 1_000 }, (_, at) => `p${at}`) });
    assert.deepEqual([parseHealthReport(text).discovered.length, lan.probes], [8, 64]);
  });

  it('cannot add fields to the report through its name or host', async () => {
    assert.equal(await new Lan().after(10, { ids: ['x store=full '] }), '');
    assert.equal(await new Lan().after(10, { host: 'a.example store=full ' }), '');
  });
});
