import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { TrustedHosts, untrustedText } from '../../../src/io/transport/trusted-hosts.ts';
import type { NodeEvent } from '../../../src/model/node/node-event.ts';
import type { MemberView } from '../../../src/model/node/node-view.ts';
import { parseNetwork } from '../../../src/wire/memberlist/network.ts';
import { failTest } from '../../fake-failures.ts';

function member(name: string, host: string, more: Partial<MemberView> = {}): MemberView {
  const known = { tags: new Map(), tagsComplete: true, versions: [], memberId: undefined, knownSince: 0, lastHeard: 0 };
  return { name, address: { host, port: 7946 }, status: 'alive', raft: '', ...known, ...more };
}

class Fixture implements Disposable {
  members: MemberView[] = [];
  networks: string[] = [];
  links: { node: string; host: string }[] = [];
  now = 0;
  revocations = 0;
  #emit: (event: NodeEvent) => void = () => undefined;
  readonly hosts: TrustedHosts = new TrustedHosts({
    members: () => this.members,
    subscribe: (listener) => {
      this.#emit = listener;
      return () => undefined;
    },
    networks: () => this.networks.flatMap((text) => parseNetwork(text) ?? []),
    linkedHosts: () => this.links,
    onRevoked: () => void this.revocations++,
    reportFailure: failTest,
    now: () => this.now,
  });

  leave(name: string): void {
    this.members = this.members.map((one) => (one.name === name ? { ...one, status: 'left' } : one));
    this.#emit({ kind: 'memberLeft', member: this.members.find((one) => one.name === name) ?? assert.fail() });
  }

  after(ms: number): void {
    this.now += ms;
    this.hosts.recheck();
  }

  [Symbol.dispose](): void {
    this.hosts[Symbol.dispose]();
  }
}

describe('TrustedHosts', () => {
  it('trusts loopback and the given networks, and no address that is unknown', () => {
    using fixture = new Fixture();
    fixture.networks = ['203.0.113.0/25', '2001:db8::/64'];
    for (const address of ['127.0.1.1:5', '[::1]:5', '203.0.113.9:5', '[::ffff:203.0.113.9]:5', '[2001:db8::7]:5'])
      assert(fixture.hosts.includes(address), address);
    for (const address of ['203.0.113.200:5', '[2001:db8:1::7]:5', '?:0', 'unknown', ''])
      assert(!fixture.hosts.includes(address), address);
  });

  it('trusts a member as soon as it has joined, while it has failed, and for 30 s after it has left', () => {
    using fixture = new Fixture();
    assert(!fixture.hosts.includes('203.0.113.2:5'));
    fixture.members = [member('n2', '203.0.113.2'), member('n3', '203.0.113.3', { status: 'failed' })];
    assert(fixture.hosts.includes('203.0.113.2:5'));
    fixture.leave('n2');
    fixture.after(29_000);
    assert(fixture.hosts.includes('203.0.113.2:5'));
    assert.equal(fixture.revocations, 0);
    fixture.after(1_000);
    assert(!fixture.hosts.includes('203.0.113.2:5'));
    assert.equal(fixture.revocations, 1);
    assert(fixture.hosts.includes('203.0.113.3:5'));
  });

  it('trusts a stopped voter until it is no longer one', () => {
    using fixture = new Fixture();
    fixture.members = [member('n2', '203.0.113.2', { raft: 'Voter' })];
    fixture.leave('n2');
    fixture.after(60_000);
    assert(fixture.hosts.includes('203.0.113.2:5'));
    fixture.members = [member('n2', '203.0.113.2', { status: 'left' })];
    fixture.after(0);
    assert(!fixture.hosts.includes('203.0.113.2:5'));
  });

  it('trusts the source of a peer link only while its node is a member', () => {
    using fixture = new Fixture();
    fixture.members = [member('n2', '203.0.113.2')];
    fixture.links = [
      { node: 'n2', host: '203.0.113.102' },
      { node: 'stranger', host: '203.0.113.9' },
    ];
    assert(fixture.hosts.includes('203.0.113.102:5'));
    assert(!fixture.hosts.includes('203.0.113.9:5'));
    fixture.links = [];
    fixture.after(2_000);
    assert(fixture.hosts.includes('203.0.113.102:5'));
    fixture.members = [];
    fixture.after(2_000);
    assert(!fixture.hosts.includes('203.0.113.102:5'));
  });

  it('suggests a network that --trusted-clients accepts', () => {
    assert.match(untrustedText('[fe80::1%eth0]:5'), /--trusted-clients fe80::1\/128 /);
  });
});
