/**
 * Tests a node that uses etcd for consensus while other clients also write to it: which data it accepts, and what makes
 * it stop.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { utf8 } from '../../../src/base/bytes.ts';
import { EtcdLog } from '../../../src/core/etcd-backend/etcd-backend.ts';
import { encodeEntry, encodeImageHeader, encodeIndex, KeyLayout } from '../../../src/core/etcd-backend/key-layout.ts';
import type {
  EtcdResponse,
  EtcdInput,
  EtcdLogEffect,
  EtcdPut,
  KeyRange,
} from '../../../src/core/etcd-backend/messages.ts';
import {
  type ClusterId,
  type LogIndex,
  memberId,
  type MemberId,
  type NodeId,
  type DataId,
  type Term,
} from '../../../src/model/ids.ts';
import type { Entry } from '../../../src/model/cluster/log.ts';
import { Chance } from '../../sim/world/chance.ts';
import { type EtcdClient, SimulatedEtcd } from '../../sim/world/simulated-etcd.ts';

const PREFIX = '/test';
const layout = new KeyLayout(PREFIX);
const CLUSTER = 'AAAAAAAAAAAAAAAAAAAAAA' as ClusterId;

/** A simulated clock and a fault-free etcd. */
class World {
  now = 0;
  readonly etcd: SimulatedEtcd;
  readonly #queue: { at: number; act: () => void }[] = [];
  readonly #nodes: Node[] = [];
  #asks = 0;
  readonly #answers: Map<number, (response: EtcdResponse) => void> = new Map();
  readonly #outsider: EtcdClient = {
    machine: -1,
    isUp: true,
    receive: ({ response: told }) => {
      if (told.kind === 'etcdResponse') this.#answers.get(told.id)?.(told.response);
    },
  };

  constructor() {
    this.etcd = new SimulatedEtcd(this, new Chance(1, 'etcd'), { rate: 1, meanMs: 0.5 });
  }

  onEtcdOutage(): void {}

  at(instant: number, act: () => void): void {
    this.#queue.push({ at: instant, act });
    this.#queue.sort((a, b) => a.at - b.at);
  }

  node(name: string): Node {
    const node = new Node(this, name, this.#nodes.length);
    this.#nodes.push(node);
    return node;
  }

  run(ms: number): void {
    const end = this.now + ms;
    for (;;) {
      const wakes = this.#nodes.filter((node) => node.isUp).map((node) => node.log.nextDeadline());
      const next = Math.min(end, this.#queue[0]?.at ?? end, ...wakes.map((at) => Math.max(at, this.now + 0.01)));
      this.now = next;
      if (next >= end) return;
      while ((this.#queue[0]?.at ?? Number.POSITIVE_INFINITY) <= next) this.#queue.shift()?.act();
      for (const node of this.#nodes) node.tick();
    }
  }

  /** Performs a request as an etcd client that is not a cluster node. */
  tamper({ puts = [], deletes = [] }: { puts?: readonly EtcdPut[]; deletes?: readonly KeyRange[] }): void {
    this.#asks += 1;
    this.etcd.perform(this.#outsider, {
      kind: 'requestEtcd',
      id: this.#asks,
      request: { kind: 'txn', guards: [], puts, deletes },
    });
    this.run(20);
  }
}

class Node implements EtcdClient {
  readonly self: MemberId;
  readonly machine: number;
  readonly log: EtcdLog;
  readonly entries: Entry[] = [];
  readonly effects: EtcdLogEffect[] = [];
  isUp = true;
  readonly #world: World;

  /** The reported addresses of other nodes with this node's name. */
  readonly others: string[] = [];
  /** The reported gossip address of each leader. */
  readonly leaders: string[] = [];
  address: string;

  constructor(world: World, name: string, machine: number) {
    this.#world = world;
    this.machine = machine;
    this.self = memberId(name as NodeId, '0123456789abcdef' as DataId);
    const newCluster = (): { clusterId: ClusterId; command: Uint8Array } => ({
      clusterId: CLUSTER,
      command: utf8('create'),
    });
    this.address = `10.0.0.${machine}:7946`;
    const ownAddress = {
      address: () => this.address,
      onOther: (address: string) => void this.others.push(address),
      onLeader: (address: string) => void this.leaders.push(address),
    };
    const rest = { mayLead: () => true, newCluster, ownAddress, where: 'the test' };
    const config = { prefix: PREFIX, ttlSeconds: 2, clockDrift: 0.02, ...rest };
    this.log = new EtcdLog(config, this.self, new Chance(machine + 1, 'node'));
  }

  receive({ response: told }: { readonly response: EtcdInput }): void {
    if (this.isUp) this.#act((effects) => this.log.onEtcd(told, this.#world.now, effects));
  }

  tick(): void {
    if (this.isUp) this.#act((effects) => this.log.tick(this.#world.now, effects));
  }

  propose(text: string): void {
    this.#act((effects) =>
      this.log.step({ kind: 'propose', requestId: 7 as never, items: [utf8(text)] }, this.#world.now, effects),
    );
  }

  /** The reason why the node stopped. */
  get stopReason(): string | undefined {
    const stop = this.effects.find((effect) => effect.kind === 'stop');
    return stop?.kind === 'stop' ? stop.reason : undefined;
  }

  get texts(): string[] {
    return this.entries.map(({ data }) => Buffer.from(data).toString()).filter((text) => text !== '');
  }

  #act(act: (effects: EtcdLogEffect[]) => void): void {
    const effects: EtcdLogEffect[] = [];
    act(effects);
    this.log.check();
    for (const effect of effects) {
      this.effects.push(effect);
      if (effect.kind === 'commit') this.entries.push(...effect.entries);
      else if (effect.kind === 'requestEtcd' || effect.kind === 'watchEtcd' || effect.kind === 'unwatchEtcd')
        this.#world.etcd.perform(this, effect);
    }
  }
}

function entry(index: number, term: number, text: string): Entry {
  return { index: index as LogIndex, term: term as Term, kind: 'command', data: utf8(text) };
}

/** Creates a leader that has written three entries, and a follower. */
function pair(): { readonly world: World; readonly leader: Node; readonly follower: Node } {
  const world = new World();
  const leader = world.node('a');
  world.run(1_000);
  assert.equal(leader.log.role, 'leader');
  const follower = world.node('b');
  leader.propose('x');
  world.run(1_000);
  assert.deepEqual(
    [leader.texts, follower.texts],
    [
      ['create', 'x'],
      ['create', 'x'],
    ],
  );
  return { world, leader, follower };
}

function writeImage(world: World, leader: Node, mebibytes: number): void {
  leader.propose('entry');
  world.run(500);
  const { commitIndex: index, term, configuration } = leader.log;
  const meta = { clusterId: CLUSTER, lastLog: { index, term }, configuration, configurationIndex: 0 as LogIndex };
  leader.log.keepImage(meta, new Uint8Array(mebibytes * 1024 * 1024), world.now);
  world.run(1_000);
}

describe('a node that uses etcd for consensus', () => {
  it('does not trust a lease expiry reported by an etcd member that hung and is out of date', () => {
    const { world, leader } = pair();
    const { term } = leader.log;
    const words = (): number[] =>
      leader.effects.flatMap((effect) =>
        effect.kind === 'requestEtcd' && effect.request.kind === 'keepAlive' ? [effect.id] : [],
      );
    const before = words().length;
    while (words().length === before) world.run(0.05);
    const response = { kind: 'lease', ttlSeconds: 0 } as const;
    leader.receive({ response: { kind: 'etcdResponse', id: words().at(-1) as number, response } });
    assert.equal(leader.log.role, 'leader');
    world.run(5_000);
    assert.deepEqual([leader.log.role, leader.log.term], ['leader', term]);
  });

  const cases: readonly (readonly [string, (world: World, term: Term) => void, RegExp])[] = [
    [
      'an entry that is none',
      (world) => world.tamper({ puts: [{ key: layout.entry(4), value: utf8('?') }] }),
      /cannot be decoded: unknown format 63/,
    ],
    [
      'an entry under the key of another',
      (world, term) => world.tamper({ puts: [{ key: layout.entry(4), value: encodeEntry(entry(9, term, 'y')) }] }),
      /contains entry 9/,
    ],
    [
      'a gap',
      (world, term) => world.tamper({ puts: [{ key: layout.entry(5), value: encodeEntry(entry(5, term, 'y')) }] }),
      /entry 4 is missing from the log; the next entry is 5/,
    ],
    [
      'an entry that is gone',
      (world) => world.tamper({ deletes: [{ from: layout.entry(2), to: layout.entry(3) }] }),
      /\/test\/log\/0+2 was deleted/,
    ],
    ['a cluster that is gone', (world) => world.tamper({ deletes: [layout.head] }), /cluster id was deleted/],
    [
      'another cluster',
      (world) => world.tamper({ puts: [{ key: layout.cluster, value: utf8('BBBBBBBBBBBBBBBBBBBBBA') }] }),
      /has replaced cluster/,
    ],
    [
      'bytes where a name should be',
      (world) => world.tamper({ puts: [{ key: layout.leader, value: Uint8Array.of(0xff, 0xfe) }] }),
      /the leadership key was not written by funknode/,
    ],
  ];
  for (const [what, harm, reason] of cases)
    it(`stops when it detects tampering: ${what}`, () => {
      const { world, leader, follower } = pair();
      harm(world, leader.log.term);
      world.run(200);
      assert.match(follower.stopReason ?? 'it goes on', reason);
      assert.match(follower.stopReason ?? '', /^etcd at the test, prefix \/test: /);
    });

  it('detects missing entries that it had already read, even after a long absence', () => {
    for (const [harm, reason] of [
      [
        (world: World) => world.tamper({ puts: [{ key: layout.end, value: encodeIndex(2 as LogIndex) }] }),
        /ends at entry 2/,
      ],
      [
        (world: World) => world.tamper({ deletes: [{ from: layout.cluster, to: `${layout.cluster}\0` }] }),
        /this node has read 3 entries/,
      ],
    ] as const) {
      const { world, leader, follower } = pair();
      leader.isUp = false;
      world.etcd.cutOff(follower.machine);
      world.run(5_000);
      harm(world);
      world.etcd.compactNow();
      world.etcd.end();
      world.run(6_000);
      assert.match(follower.stopReason ?? 'it goes on', reason);
    }
  });

  it("compacts etcd's history up to the previous image", () => {
    const { world, leader } = pair();
    const compactions = (): number[] =>
      leader.effects.flatMap((one) =>
        one.kind === 'requestEtcd' && one.request.kind === 'compact' ? one.request.revision : [],
      );
    for (const text of ['first', 'second', 'third']) {
      leader.propose(text);
      world.run(500);
      const { commitIndex: index, term, configuration } = leader.log;
      const meta = { clusterId: CLUSTER, lastLog: { index, term }, configuration, configurationIndex: 0 as LogIndex };
      leader.log.keepImage(meta, utf8(text), world.now);
      world.run(500);
    }
    const [first = 0, second = 0, ...others] = compactions();
    // An entry, a piece and a header lie between two images.
    assert.deepEqual([second - first, others], [3, []]);
  });

  for (const key of ['/other', '/test-2/head/end', '/test0', 'zebra'])
    it(`does not compact an etcd that has the key ${key}`, () => {
      const { world, leader } = pair();
      world.tamper({ puts: [{ key, value: utf8('1') }] });
      for (let count = 0; count < 3; count++) writeImage(world, leader, 1);
      assert.ok(!leader.effects.some((one) => one.kind === 'requestEtcd' && one.request.kind === 'compact'));
    });

  it('reports a history that nobody compacts, also after a change of leader, until somebody does', () => {
    const { world, leader, follower } = pair();
    world.etcd.compactsAtRandom = false;
    world.tamper({ puts: [{ key: '/other', value: utf8('1') }] });
    writeImage(world, leader, 33);
    assert.equal(leader.log.stats.isEtcdUncompacted, false);
    writeImage(world, leader, 33);
    assert.equal(leader.log.stats.isEtcdUncompacted, true);
    leader.isUp = false;
    world.run(8_000);
    assert.equal(follower.log.stats.isEtcdUncompacted, true);
    world.etcd.compactNow();
    world.run(11_000);
    assert.equal(follower.log.stats.isEtcdUncompacted, false);
    for (let count = 0; count < 2; count++) writeImage(world, follower, 33);
    assert.equal(follower.log.stats.isEtcdUncompacted, false, 'an etcd that is compacted may have more history');
  });

  it('rejects an incomplete image, and reads a complete one along with the entries after it', () => {
    const { world, leader } = pair();
    const image = utf8('the state through 3');
    const meta = {
      clusterId: CLUSTER,
      lastLog: { index: 3 as LogIndex, term: leader.log.term },
      configuration: leader.log.configuration,
      configurationIndex: 0 as LogIndex,
    };
    assert.equal(leader.log.takesImage, true);
    leader.log.keepImage(meta, image, world.now);
    assert.equal(leader.log.takesImage, false, 'one at a time');
    leader.propose('after');
    world.run(500);
    assert.equal(leader.log.takesImage, true);
    assert.ok(leader.effects.some((effect) => effect.kind === 'imageKept' && effect.index === 3));
    const late = world.node('c');
    world.run(500);
    const got = late.effects.find((effect) => effect.kind === 'image');
    assert.deepEqual(got?.kind === 'image' ? Buffer.from(got.bytes).toString() : '', 'the state through 3');
    assert.deepEqual(late.texts, ['after']);

    const header = { lastLog: { index: 3 as LogIndex, term: leader.log.term }, pieces: 1, crc: 1 };
    world.tamper({ puts: [{ key: layout.image(3), value: encodeImageHeader(header) }] });
    const later = world.node('d');
    world.run(500);
    assert.match(later.stopReason ?? 'it did not stop', /the state image at 3 is damaged/);
  });
});

it("learns the leader's gossip address, and that of the next leader after a failure", () => {
  const world = new World();
  const nodes = [world.node('a'), world.node('b'), world.node('c')];
  world.run(5_000);
  const leader = nodes.find(({ log }) => log.role === 'leader');
  assert(leader !== undefined);
  for (const { self, leaders } of nodes) assert.deepEqual(leaders, self === leader.self ? [] : [leader.address]);
  leader.isUp = false;
  world.run(30_000);
  const next = nodes.find((node) => node !== leader && node.log.role === 'leader');
  const last = nodes.find((node) => node !== leader && node !== next);
  assert.deepEqual(last?.leaders, [leader.address, next?.address]);
});

describe('two nodes with the same name that are connected only through etcd', () => {
  it('are detected by the second node if they start at the same time', () => {
    const world = new World();
    const nodes = [world.node('a'), world.node('a'), world.node('b')];
    world.run(1_000);
    const told = nodes.map(({ others }) => others.length);
    assert.deepEqual(told.sort(), [0, 0, 1]);
    const [second] = nodes.filter(({ others }) => others.length > 0) as [Node];
    const [first] = nodes.filter((node) => node.self === second.self && node !== second) as [Node];
    assert.deepEqual(second.others, [first.address]);
  });

  it('are detected after an address change and a restart, and no node mistakes itself for a duplicate', () => {
    const world = new World();
    const first = world.node('a');
    world.run(1_000);
    first.address = '10.0.1.9:7946';
    world.run(1_000);
    assert.deepEqual(first.others, []);
    first.isUp = false;
    const second = world.node('a');
    world.run(1_000);
    assert.deepEqual(second.others, ['10.0.1.9:7946']);
  });

  it('keep running if another client has written an invalid address', () => {
    const world = new World();
    world.tamper({ puts: [{ key: layout.address('a' as NodeId), value: Uint8Array.of(0xff) }] });
    const node = world.node('a');
    world.run(1_000);
    assert.deepEqual([node.others, node.stopReason], [[], undefined]);
    assert.equal(node.log.nextDeadline() > world.now, true);
  });
});
