import assert from 'node:assert/strict';
import { EventEmitter } from 'node:events';
import { describe, it } from 'node:test';
import { bannerText } from '../../cmd/funknode/banner.ts';
import { exitCodeOf } from '../../cmd/funknode/exit-codes.ts';
import type { Log } from '../../cmd/funknode/logging.ts';
import { toLogLine, type NarratedNode, Narrator, formatShares } from '../../src/node/log/narrator.ts';
import { listenForStop } from '../../cmd/funknode/signals.ts';
import type { LogIndex, NodeId, ShardId, Term } from '../../src/model/ids.ts';
import type { Member } from '../../src/model/gossip/member.ts';
import type { NodeEvent } from '../../src/model/node/node-event.ts';
import type { NodeView, Waiting } from '../../src/model/node/node-view.ts';
import type { ShardMap } from '../../src/model/shards/shard-map.ts';
import { ConfigError, resolveNodeConfig } from '../../src/config/node-config.ts';
import { InvariantError } from '../../src/base/assert.ts';

class Lines implements Log {
  readonly isText = true;
  readonly lines: string[] = [];

  say(level: string, event: string, text: string): void {
    this.lines.push(`${level} ${event} ${text}`);
  }

  log(): void {
    throw new Error('the narrator speaks in words');
  }

  child(): Log {
    return this;
  }

  setLevel(): void {
    throw new Error('the narrator sets no level');
  }

  setNodeId(): void {
    throw new Error('the narrator names nobody');
  }
}

class FakeNarratedNode implements NarratedNode {
  shown: Partial<NodeView> = {};
  dataDir: string | undefined;
  waiting: Waiting | undefined;
  nowMs = 5_000;
  #listener: ((event: NodeEvent) => void) | undefined;

  view(): NodeView {
    return { ...this.shown, waiting: this.waiting } as NodeView;
  }

  now(): number {
    return this.nowMs;
  }

  subscribe(listener: (event: NodeEvent) => void): () => void {
    this.#listener = listener;
    return () => {
      this.#listener = undefined;
    };
  }

  emit(event: NodeEvent): void {
    this.#listener?.(event);
  }

  get isHeard(): boolean {
    return this.#listener !== undefined;
  }
}

function mapOf(owners: readonly string[], shares: readonly number[]): ShardMap {
  return {
    version: 12 as LogIndex,
    committedAt: 13 as LogIndex,
    shardCount: shares.reduce((sum, share) => sum + share, 0),
    owners: owners.map((node) => ({ node: node as NodeId, boot: 1 as never, workerId: 2 })),
    ownerOf: Uint16Array.from(shares.flatMap((share, owner) => new Array<number>(share).fill(owner))),
    epochs: new Float64Array(0),
  };
}

describe("the node's log", () => {
  it('has one line per change of state, role, leader and map, after the banner', () => {
    const node = new FakeNarratedNode();
    const log = new Lines();
    const narrator = new Narrator(node, log);
    narrator.start();
    node.emit({ kind: 'stateChanged', from: 'Starting', to: 'Joining' });
    assert.deepEqual(log.lines, [], 'the banner comes first');
    narrator.startLogging();
    node.emit({ kind: 'leaderChanged', leader: 'n1' as NodeId, term: 3 as Term });
    node.emit({ kind: 'shardMapChanged', map: mapOf(['n1', 'n2'], [5, 4]) });
    node.emit({ kind: 'shardMapProposed', version: 9 as LogIndex });
    narrator[Symbol.dispose]();
    assert.deepEqual(log.lines, [
      'info stateChanged state Joining (was Starting)',
      'info leaderChanged leader n1 in term 3',
      'info shardMapChanged shard map 12: n1 5, n2 4 (9 shards)',
      'debug shardMapProposed shard map 9 proposed',
    ]);
    assert.equal(node.isHeard, false);
  });

  it('has more detail in verbose mode, with counts instead of lists', () => {
    const node = new FakeNarratedNode();
    const log = new Lines();
    using narrator = new Narrator(node, log);
    narrator.start();
    narrator.startLogging();
    const shards = [1, 2, 3] as unknown as ShardId[];
    const endpoint = { host: '10.0.0.1', port: 80 };
    node.emit({ kind: 'endpointChanged', change: 'added', node: 'n2', name: 'ep.shop', endpoint });
    node.emit({
      kind: 'shardsReleasing',
      layout: { shardCount: 100 },
      shards,
      epochs: [],
      to: [],
      version: 9 as LogIndex,
      deadline: 1,
    });
    node.emit({
      kind: 'shardsStarted',
      layout: { shardCount: 100 },
      shards,
      epoch: 10 as LogIndex,
      from: [],
      isResumed: false,
    });
    node.emit({ kind: 'userEvent', lamportTime: 4, name: 'deploy', payload: new Uint8Array(2), coalesce: true });
    node.emit({ kind: 'queryAck', query: 1, from: 'n2' });
    assert.deepEqual(log.lines, [
      'debug endpointChanged endpoint ep.shop on n2 added: 10.0.0.1:80',
      'debug shardsReleasing releasing 3 shards for shard map 9',
      'debug shardsStarted serving 3 more shards, fencing token 10',
      'debug userEvent user event deploy, 2 bytes',
    ]);
  });

  it('immediately reports what the node is waiting for, for how long and what to do, and repeats it only after a change', () => {
    const node = new FakeNarratedNode();
    const log = new Lines();
    using narrator = new Narrator(node, log);
    narrator.start();
    narrator.startLogging();
    node.waiting = { reason: 'quorum', nodes: ['n2', 'n3'] as NodeId[], since: 2_000, advice: 'start one of them' };
    node.emit({ kind: 'waiting', text: 'x' });
    node.emit({ kind: 'waiting', text: 'x' });
    assert.deepEqual(log.lines, ['info waiting waiting for a quorum of voters: n2, n3 (3s); start one of them']);
    node.waiting = { reason: 'leader', nodes: [], since: 2_000, advice: 'wait' };
    node.emit({ kind: 'waiting', text: 'x' });
    assert.equal(log.lines.length, 1, 'an election is no news before it lasts');
  });

  it('counts dropped messages instead of logging each one', () => {
    const node = new FakeNarratedNode();
    const log = new Lines();
    using narrator = new Narrator(node, log);
    narrator.start();
    narrator.startLogging();
    for (let i = 0; i < 50; i++) node.emit({ kind: 'dropped', where: 'gossip', reason: 'checksum' });
    assert.deepEqual(log.lines, ['warn dropped dropped a gossip message (reason: checksum)']);
  });

  for (const [what, event] of [
    ['a late liveness echo', { kind: 'dropped', where: 'liveness', reason: 'an echo that does not match any probe' }],
    [
      'a late liveness echo after a restart',
      { kind: 'dropped', where: 'liveness', reason: 'an echo from an unknown address' },
    ],
    ['a lease that the node released itself', { kind: 'leaseLost', isReleased: true }],
  ] as const)
    it(`does not warn about ${what}`, () => {
      const node = new FakeNarratedNode();
      const log = new Lines();
      using narrator = new Narrator(node, log);
      narrator.start();
      narrator.startLogging();
      node.emit(event);
      assert.match(log.lines.at(-1) ?? '', new RegExp(`^(debug|info) ${event.kind} `));
    });

  it('explains what a failure means and what to do', () => {
    const node = new FakeNarratedNode();
    const log = new Lines();
    using narrator = new Narrator(node, log);
    narrator.start();
    narrator.startLogging();
    const lineFor = (event: NodeEvent): string => {
      log.lines.length = 0;
      node.emit(event);
      return log.lines[0] ?? '';
    };
    const voting = { kind: 'stateChanged', from: 'Operational', to: 'Voting' } as const;
    node.shown = { state: 'Voting', holdsLease: false };
    assert.equal(lineFor(voting), 'info stateChanged state Voting (was Operational): no leader is known');
    node.shown = { state: 'Voting', holdsLease: false, leader: 'n1' as NodeId };
    assert.match(lineFor(voting), /: the leader n1 did not renew this node's lease in time$/);
    assert.match(
      lineFor({ kind: 'leaseLost' }),
      /^warn .* \(the leader n1 did not renew .*\): .* until .*; if this repeats, check/,
    );
    node.shown = { state: 'Operational', holdsLease: true, leader: 'n1' as NodeId };
    assert.equal(lineFor(voting), 'info stateChanged state Voting (was Operational)', 'the view is of a later state');
    node.dataDir = '/srv/n1';
    assert.match(
      lineFor({ kind: 'storageRoomChanged', room: 'full' }),
      /^error .* disk containing \/srv\/n1 is full: .* free/,
    );
    assert.match(lineFor({ kind: 'ailmentChanged', ailment: 'disk' }), /^error .* disk containing \/srv\/n1 .*stalled/);
    const tags: Member['tags'] = new Map([['fn.host', 'kitchen']]);
    const member = { name: 'n3', address: { host: '10.0.0.3', port: 7946 }, tags } as Member;
    assert.match(
      lineFor({ kind: 'memberFailed', member }),
      /^warn memberFailed member n3 has failed: .* on kitchen .* shards/,
    );
    assert.match(lineFor({ kind: 'dropped', where: 'gossip', reason: 'noKeyFits' }), /funkctl keys list$/);
    assert.match(
      lineFor({ kind: 'dropped', where: 'peer', reason: 'of another cluster' }),
      /^warn .* belongs to another/,
    );
    assert.match(lineFor({ kind: 'dropped', where: 'peer', reason: 'before joining' }), /^debug /);
  });

  it('does not report waiting for nodes that are present, and names etcd if it is unavailable', () => {
    const node = new FakeNarratedNode();
    const log = new Lines();
    using narrator = new Narrator(node, log);
    narrator.start();
    narrator.startLogging();
    for (const reason of ['members', 'quorum', 'conflict'] as const) {
      node.waiting = { reason, nodes: [], since: 2_000, advice: 'do this' };
      node.emit({ kind: 'waiting', text: 'x' });
    }
    assert.deepEqual(log.lines, [
      'info waiting waiting (3s); do this',
      'info waiting waiting for etcd (3s); do this',
      'info waiting another cluster has the same name (3s); do this',
    ]);
  });

  it('does not treat a lost lease as a problem once a stop has been requested', () => {
    const node = new FakeNarratedNode();
    const log = new Lines();
    using narrator = new Narrator(node, log);
    narrator.start();
    narrator.startLogging();
    node.emit({ kind: 'leaseLost' });
    narrator.isStopping = true;
    node.emit({ kind: 'leaseLost' });
    node.emit({ kind: 'leaseGained' });
    node.emit({ kind: 'leaseLost' });
    assert.deepEqual(
      log.lines.map((line) => line.split(' ')[0]),
      ['warn', 'info'],
      'while it goes the end of the lease is told once',
    );
  });

  it('reports a warning only once if it recurs on every attempt', () => {
    const node = new FakeNarratedNode();
    const log = new Lines();
    using narrator = new Narrator(node, log);
    narrator.start();
    narrator.startLogging();
    for (const text of ['gossip was not merged', 'gossip was not merged', 'another'])
      node.emit({ kind: 'warning', text });
    assert.deepEqual(log.lines, ['warn warning gossip was not merged', 'warn warning another']);
  });

  it('abbreviates a large cluster, and reports a foreign cluster as an error', () => {
    const many = Array.from({ length: 50 }, (_, i) => `n${i}`);
    assert.match(formatShares(mapOf(many, new Array(50).fill(2))), /^n0 2, .*n7 2 and 42 more \(100 shards\)$/);
    const conflict = toLogLine({ kind: 'clusterConflict', ours: 'a', theirs: 'b', node: 'n9' } as unknown as NodeEvent);
    assert.equal(conflict?.level, 'error');
    assert.equal(toLogLine({ kind: 'stopped', reason: 'disk', exitCode: 74 })?.level, 'error');
  });
});

describe('the banner', () => {
  it("shows the node's identity, addresses and data directory, and suggests commands to try", () => {
    const config = resolveNodeConfig({ interface: '127.0.0.1' });
    const endpoints = new Map([
      ['ep.serf', { host: '127.0.0.1', port: 7946 }],
      ['ep.clusterfunk.management', { host: '127.0.0.1', port: 7948 }],
      ['ep.http', { host: '127.0.0.1', port: 7950 }],
    ]);
    const view = { id: 'n1' as NodeId, kind: 'voter', clusterName: 'shop', endpoints } as const;
    const facts = { version: '1.2.3', config, view, dataDir: undefined, isSecured: false };
    const text = bannerText(facts);
    for (const part of ['funknode 1.2.3', 'n1 (voter)', 'shop', '127.0.0.1 (lo)', '127.0.0.1:7946', 'in memory']) {
      assert.ok(text.includes(part), part);
    }
    assert.match(text, / {2}(?:npx --no "?--"? )?funkctl status --endpoint 127\.0\.0\.1:7948\n/);
    assert.match(text, / http:\/\/127\.0\.0\.1:7950\/metrics/);
    const secured = bannerText({ ...facts, isSecured: true });
    assert.ok(secured.includes('https://127.0.0.1:7950/metrics') && secured.includes('TLS on every port'));
  });
});

describe('signals', () => {
  it('request a stop on SIGHUP only if the terminal has closed', async () => {
    const source = new EventEmitter();
    let hasHungUp = false;
    const asked = listenForStop(
      source as never,
      () => 0,
      () => assert.fail('nobody has asked to stop at once'),
      () => hasHungUp,
    );
    source.emit('SIGHUP');
    hasHungUp = true;
    assert.equal(await Promise.race([asked, Promise.resolve('nobody')]), 'nobody');
    source.emit('SIGHUP');
    assert.equal(await asked, 'SIGHUP');
  });

  it('request a graceful stop first, are ignored if repeated within a second, and later exit with 128 + n', async () => {
    const source = new EventEmitter();
    const codes: number[] = [];
    let now = 0;
    const asked = listenForStop(
      source as never,
      () => now,
      (code) => codes.push(code),
    );
    source.emit('SIGINT');
    now = 1;
    source.emit('SIGINT');
    now = 999;
    source.emit('SIGTERM');
    assert.deepEqual(codes, []);
    assert.equal(await asked, 'SIGINT');
    now = 1000;
    source.emit('SIGINT');
    source.emit('SIGTERM');
    assert.deepEqual(codes, [130, 143]);
  });
});

describe('exit codes', () => {
  it('are derived from the error, its cause, or the system error code', () => {
    const error = (code: string): Error => Object.assign(new Error(code), { code });
    assert.equal(exitCodeOf(new ConfigError(['x'])), 78);
    assert.equal(exitCodeOf(error('EADDRINUSE')), 78);
    assert.equal(exitCodeOf(new Error('x', { cause: Object.assign(new Error('y'), { exitCode: 65 }) })), 65);
    assert.equal(exitCodeOf(new InvariantError('x')), 70);
    assert.equal(exitCodeOf(Object.assign(new Error('x', { cause: error('EMFILE') }), { exitCode: 74 })), 71);
    for (const other of [new Error('x'), 'x', Object.assign(new Error('x'), { exitCode: 70 })])
      assert.equal(exitCodeOf(other), 1);
  });
});
