import assert from 'node:assert/strict';
import { EventEmitter } from 'node:events';
import { describe, it } from 'node:test';
import { ConnectionBudget, type ListenerName, type ListenerUsage } from '../../../src/model/node/connection-budget.ts';
import type { Logger } from '../../../src/model/ports/logger.ts';

class FakeSocket extends EventEmitter {
  bytesRead = 0;
  destroyed = false;

  destroy(): void {
    this.destroyed = true;
    this.emit('close');
  }
}

class Rig {
  now = 0;
  readonly lines: string[] = [];
  readonly budget: ConnectionBudget;

  constructor(descriptors: number) {
    const logger: Logger = { log: (_level, _event, { text }) => this.lines.push(String(text)), child: () => logger };
    this.budget = new ConnectionBudget(descriptors, logger, () => this.now);
  }

  connect(listener: ListenerName, bytesRead: number): FakeSocket {
    const socket = new FakeSocket();
    assert.equal(this.budget.gate(listener)(socket), !socket.destroyed);
    socket.bytesRead = bytesRead;
    return socket;
  }

  /** Opens connections that have already sent data, until one is refused. */
  fill(listener: ListenerName): FakeSocket[] {
    const sockets: FakeSocket[] = [];
    for (let next = this.connect(listener, 1); !next.destroyed; next = this.connect(listener, 1)) sockets.push(next);
    return sockets;
  }

  usage(name: ListenerName): ListenerUsage | undefined {
    return this.budget.usage().find(({ listener }) => listener === name);
  }
}

const LISTENERS: readonly ListenerName[] = ['etcd', 'management', 'http', 'serf_rpc', 'gossip', 'peer'];

describe('the connection budget', () => {
  it('keeps the reserve and a share for every listener, whichever listener is filled first', () => {
    for (const limit of [160, 256, 1_024, 4_096, 65_536])
      for (const first of LISTENERS) {
        const rig = new Rig(limit);
        assert.equal(rig.fill(first).length, rig.usage(first)?.limit);
        for (const listener of LISTENERS.filter((one) => one !== first)) assert.ok(rig.fill(listener).length > 0);
        const used = rig.budget
          .usage()
          .reduce((sum, { listener, open }) => sum + open * (listener === 'peer' || listener === 'gossip' ? 2 : 1), 0);
        assert.ok(used <= limit - Math.max(96, limit / 8), `${used} of ${limit}`);
      }
  });

  it('has the limits that the manual states', () => {
    const limits = (descriptors: number): number[] => new Rig(descriptors).budget.usage().map(({ limit }) => limit);
    assert.deepEqual(limits(1_024), [546, 462, 128, 128, 120, 329]);
    assert.deepEqual(limits(65_536), [10_000, 6_144, 128, 128, 120, 4_096]);
    const rig = new Rig(1_024);
    assert.deepEqual(
      LISTENERS.map((listener) => rig.fill(listener).length),
      [546, 28, 28, 14, 28, 112],
    );
  });

  it('evicts the oldest connection that has sent nothing but never an idle client, and admits new ones after a close', () => {
    const rig = new Rig(256);
    const oldest = rig.connect('etcd', 0);
    const newer = rig.connect('etcd', 0);
    while (rig.usage('etcd')?.evicted === 0) rig.connect('etcd', 1);
    assert.deepEqual([oldest.destroyed, newer.destroyed], [true, false]);
    newer.bytesRead = 1;
    for (rig.now = 0; rig.now < 9_000; rig.now += 3_000) assert.ok(rig.connect('etcd', 1).destroyed);
    newer.destroy();
    assert.ok(!rig.connect('etcd', 1).destroyed);
    assert.deepEqual([rig.usage('etcd')?.refused, rig.usage('etcd')?.evicted], [3, 1]);
    assert.equal(rig.lines.length, 1);
    assert.match(
      rig.lines[0] ?? '',
      /the etcd port has \d+ connections, its share of the process's 256 file descriptors/,
    );
  });

  it('evicts an idle connection to the peer port, but not a link that is in use', () => {
    const rig = new Rig(256);
    const [link, quiet] = rig.fill('peer') as [FakeSocket, FakeSocket];
    rig.now = 2_000;
    link.bytesRead += 1;
    assert.ok(!rig.connect('peer', 1).destroyed);
    assert.deepEqual([link.destroyed, quiet.destroyed], [false, true]);
  });

  it('counts a connection once when one listener hands it to another', () => {
    const rig = new Rig(1_024);
    rig.budget.gate('management')(rig.connect('gossip', 1));
    assert.deepEqual([rig.usage('gossip')?.open, rig.usage('management')?.open], [0, 1]);
  });
});
