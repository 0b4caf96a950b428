/** Tests for how long the nodes that mDNS advertises keep a new node from creating a cluster. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Outsiders } from '../../../../src/core/cluster/identity/outsiders.ts';
import type { JoinFailure } from '../../../../src/core/cluster/peers/peers.ts';
import type { AdvertisedNode } from '../../../../src/model/gossip/advertised-node.ts';
import type { Member } from '../../../../src/model/gossip/member.ts';
import { stub } from '../fake-context.ts';

const CLUSTER = 'AAAAAAAAAAAAAAAAAAAAAA';
const REFUSED: JoinFailure = { text: '10.0.0.2:7946: the secrets or gossip keys differ', hasResponded: true };

/** A new node, and the node n2 as mDNS and gossip show it. */
class Lan {
  node: Partial<AdvertisedNode> | undefined = {};
  isResponding = true;
  status: Member['status'] | undefined;
  failure: JoinFailure | undefined;
  readonly outsiders: Outsiders = new Outsiders({
    config: { nodeId: 'n1' },
    serf: { member: () => this.status && stub<Member>({ status: this.status }) },
    peers: { joinFailureAt: () => this.failure },
  });
  #now = 0;
  #heardAt = 0;

  /** Returns true if the new node must still wait after this time. */
  waitsAfter(seconds: number, changes: Partial<Lan> = {}): boolean {
    Object.assign(this, changes);
    for (let second = 0; second < seconds; second++, this.#now += 1_000) {
      if (this.isResponding) this.#heardAt = this.#now;
      const base = { nodeId: 'n2', endpoint: { host: '10.0.0.2', port: 7946 }, isStranded: false };
      const advertised = this.node && { ...base, silentMs: this.#now - this.#heardAt, ...this.node };
      this.outsiders.onAdvertised(advertised ? [advertised] : [], this.#now);
    }
    return !this.outsiders.isEmpty;
  }

  get advice(): string {
    return this.outsiders.describe()?.advice ?? '';
  }
}

describe('an advertised node without a cluster', () => {
  it('is awaited from the start, until it is a member, withdraws its records or stops responding', () => {
    const ends: readonly [number, Partial<Lan>][] = [
      [0, { status: 'alive' }],
      [1, { node: undefined }],
      [10, { isResponding: false }],
    ];
    for (const [seconds, change] of ends) {
      const lan = new Lan();
      assert.ok(lan.waitsAfter(1) && lan.waitsAfter(100));
      assert.equal(lan.waitsAfter(seconds, change), false);
    }
  });

  it('is awaited if it is a failed member that still responds', () => {
    assert.ok(new Lan().waitsAfter(100, { status: 'failed' }));
  });

  it("is awaited if it has this node's own ID", () => {
    assert.ok(new Lan().waitsAfter(100, { node: { nodeId: 'n1' }, status: 'alive' }));
  });

  it('is ignored if its name is not a node ID, because the name would appear in messages', () => {
    assert.equal(new Lan().waitsAfter(1, { node: { nodeId: 'a\nb' } }), false);
  });
});

describe('an advertised node of a running cluster', () => {
  it('is awaited while it restarts, until it has been joined', () => {
    const lan = new Lan();
    assert.ok(lan.waitsAfter(3, { node: { clusterId: CLUSTER }, failure: REFUSED }));
    assert.ok(lan.waitsAfter(3_600, { node: undefined }));
    assert.match(lan.advice, /has since disappeared. If its cluster will not return, restart this node$/);
    assert.equal(lan.waitsAfter(1, { status: 'alive' }), false);
    assert.equal(lan.waitsAfter(1, { status: 'left' }), false);
  });

  it('is not awaited if it was found just as it stopped or crashed', () => {
    for (const change of [{ node: undefined }, { isResponding: false }]) {
      const lan = new Lan();
      assert.ok(lan.waitsAfter(1, { node: { clusterId: CLUSTER } }));
      assert.equal(lan.waitsAfter(10, change), false);
    }
  });
});

it('the advice names the cause once a join has failed', () => {
  const lan = new Lan();
  lan.waitsAfter(1);
  assert.equal(lan.advice, '');
  lan.waitsAfter(1, { failure: REFUSED });
  assert.match(
    lan.advice,
    /^node n2 has the same cluster name, .*\(10.0.0.2:7946: the secrets .* differ\).*--bootstrap/,
  );
  lan.waitsAfter(1, {
    node: { clusterId: CLUSTER },
    failure: { text: '10.0.0.2:7946: timed out', hasResponded: false },
  });
  assert.match(lan.advice, /^node n2 belongs to a running cluster with the same name, .*timed out; a firewall/);
  lan.waitsAfter(1, { node: { isStranded: true } });
  assert.match(lan.advice, /is on another network: choose that one with --interface/);
});
