/** Tests key-value requests to complete nodes on a simulated network. See raft.md 6.3 to 6.5 and 7. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { utf8 } from '../../../../src/base/bytes.ts';
import type { KvConsistency, KvRequest, SessionMark } from '../../../../src/model/kv/kv.ts';
import { encodeKvItem } from '../../../../src/wire/kv/batch.ts';
import { KV_REQUEST_BYTES_MAX } from '../../../../src/wire/kv/limits.ts';
import { decodePeerFrame, encodePeerFrame, type PeerMessage } from '../../../../src/wire/peer/peer-message.ts';
import { missing, missingVoters } from '../../../sim/checkers/health.ts';
import { quietOptions } from '../../../sim/runs/options.ts';
import { type Machine, Simulation } from '../../../sim/world/simulation.ts';
import { mustBecome } from '../../../sim/runs/swarm.ts';
import { Trace } from '../../../sim/world/trace.ts';
import type { StoreResponse } from '../../../../src/model/kv/store-request.ts';

function cluster(seed: number, { nonVoters = 0 } = {}): Simulation {
  const simulation = new Simulation(quietOptions(seed, { voters: 3, nonVoters }), new Trace());
  for (let i = 0; i < 3; i++) simulation.addMachine('voter');
  for (let i = 0; i < nonVoters; i++) simulation.addMachine('non-voter');
  for (const machine of simulation.machines) simulation.start(machine);
  mustBecome(simulation, 'being whole', () => missing(simulation), 60_000);
  mustBecome(simulation, 'voters', () => missingVoters(simulation), 60_000);
  simulation.run(500);
  return simulation;
}

function put(key: string, value: string, session?: SessionMark): KvRequest {
  return { kind: 'mutate', mutation: { kind: 'put', key: utf8(key), value: utf8(value), prevKv: false }, session };
}

function one(key: string): { readonly key: Uint8Array; readonly rangeEnd: Uint8Array } {
  return { key: utf8(key), rangeEnd: new Uint8Array() };
}

function get(key: string, consistency: KvConsistency = 'linearizable'): KvRequest {
  const query = { ...one(key), limit: 0, keysOnly: false, countOnly: false };
  return { kind: 'read', query, consistency };
}

function ask(simulation: Simulation, machine: Machine, request: KvRequest, withinMs = 10_000): StoreResponse {
  let answer: StoreResponse | undefined;
  machine.process?.callStore(request, (heard) => {
    answer = heard;
  });
  mustBecome(simulation, 'an answer', () => (answer === undefined ? 'nothing was heard' : undefined), withinMs);
  return answer as unknown as StoreResponse;
}

function valueIn(answer: StoreResponse): string | undefined {
  assert(answer.kind === 'done' && answer.result.kind === 'range', JSON.stringify(answer));
  const [kv] = answer.result.kvs;
  return kv === undefined ? undefined : Buffer.from(kv.value).toString();
}

function verdict(answer: StoreResponse): string {
  return answer.kind === 'refused' ? answer.code : answer.kind;
}

const leaderOf = (simulation: Simulation): Machine => {
  const leader = simulation.leader();
  assert(leader !== undefined);
  return leader;
};

describe('key-value requests', () => {
  it('that read from a node without a cluster complete as soon as it has one', () => {
    const simulation = new Simulation(quietOptions(9, { voters: 3 }), new Trace());
    const machines = [1, 2, 3].map(() => simulation.addMachine('voter'));
    for (const machine of machines) simulation.start(machine);
    const hasOthers = (machine: Machine): boolean => (simulation.view(machine)?.members.length ?? 0) > 1;
    mustBecome(simulation, 'gossip', () => (machines.every(hasOthers) ? undefined : 'somebody is alone'), 10_000);
    let answered = 0;
    for (const machine of machines)
      machine.process?.callStore(get('a'), () => {
        answered += 1;
      });
    mustBecome(simulation, 'being whole', () => missing(simulation), 60_000);
    simulation.run(200);
    assert.equal(answered, 3);
  });

  it('can be sent to any node, and every node reads what was written', () => {
    const simulation = cluster(11, { nonVoters: 2 });
    let revision = 1;
    for (const [at, machine] of simulation.machines.entries()) {
      const answer = ask(simulation, machine, put('a', `${at}`));
      revision += 1;
      assert(answer.kind === 'done');
      assert.equal(answer.revision, revision);
      for (const other of simulation.machines) assert.equal(valueIn(ask(simulation, other, get('a'))), `${at}`);
    }
    simulation.run(500);
    for (const machine of simulation.machines)
      assert.equal(valueIn(ask(simulation, machine, get('a', 'stale'))), `${simulation.machines.length - 1}`);
  });

  it('share one entry and one read index if they arrive in the same turn', () => {
    const simulation = cluster(12);
    const leader = leaderOf(simulation);
    const before = leader.process?.cluster.stats();
    let answers = 0;
    for (let i = 0; i < 50; i++) {
      leader.process?.callStore(put(`k${i}`, 'v'), () => answers++);
      leader.process?.callStore(get(`k${i}`), () => answers++);
    }
    mustBecome(simulation, 'answers', () => (answers === 100 ? undefined : `${answers}`), 5_000);
    const after = leader.process?.cluster.stats();
    assert.equal((after?.kv.proposed ?? 0) - (before?.kv.proposed ?? 0), 50);
    assert.equal((after?.kv.batches ?? 0) - (before?.kv.batches ?? 0), 1);
    assert.equal((after?.raft?.lastIndex ?? 0) - (before?.raft?.lastIndex ?? 0), 1);
  });

  it('wait for a leader, and are refused without reaching a log if there is none', () => {
    const simulation = cluster(13);
    const leader = leaderOf(simulation);
    const [first, second] = simulation.machines.filter((machine) => machine !== leader) as [Machine, Machine];
    simulation.crash(leader, 'killed');
    simulation.run(50);
    // A write that was sent to the dead leader has an unknown outcome, but a read is retried with the next leader.
    assert.equal(verdict(ask(simulation, first, put('a', '0'))), 'unknown');
    assert.equal(valueIn(ask(simulation, first, get('a'))), undefined);
    assert.equal(verdict(ask(simulation, first, put('a', '1'))), 'done');
    simulation.crash(second, 'killed');
    simulation.run(2_000);
    assert.equal(verdict(ask(simulation, first, put('a', '2'))), 'NO_LEADER');
    assert.equal(verdict(ask(simulation, first, get('a'))), 'NO_LEADER');
    assert.equal(valueIn(ask(simulation, first, get('a', 'stale'))), '1');
  });

  it('are refused before they reach a log if no replica could decode them', () => {
    const simulation = cluster(16);
    const many = Array.from({ length: 129 }, (_, i) => ({ kind: 'delete' as const, ...one(`${i}`), prevKv: false }));
    const txn: KvRequest = {
      kind: 'mutate',
      mutation: { kind: 'txn', compares: [], success: many, failure: [] },
      session: undefined,
    };
    for (const machine of simulation.machines) assert.equal(verdict(ask(simulation, machine, txn)), 'INVALID');
    for (const machine of simulation.machines)
      for (const request of [put('a', '1'), put('k'.repeat(16_385), 'v'), get('k'.repeat(16_385))])
        assert.equal(verdict(ask(simulation, machine, request)), 'done');
  });

  it('are refused within their timeout, regardless of when the quorum is lost', () => {
    for (const sinceMs of [0, 100, 600, 1_200, 5_000]) {
      const simulation = cluster(15);
      const [left, ...others] = simulation.machines as [Machine, Machine, Machine];
      for (const other of others) simulation.crash(other, 'killed');
      simulation.run(sinceMs);
      const askedAt = simulation.now;
      const heard: string[] = [];
      for (const waitMs of [300, 1_600, 3_000]) {
        const onResponse = (answer: StoreResponse): void => {
          heard.push(`${waitMs}: ${verdict(answer)}`);
          const tookMs = simulation.now - askedAt;
          assert(tookMs <= waitMs + 100, `${waitMs} ms took ${tookMs} ms, ${sinceMs} ms after the majority was lost`);
        };
        left.process?.callStore(get('a'), onResponse, undefined, waitMs);
      }
      simulation.run(4_000);
      assert.deepEqual(heard, ['300: NO_LEADER', '1600: NO_LEADER', '3000: NO_LEADER']);
    }
  });

  it('each get exactly one unknown outcome if their leader is isolated after appending them', () => {
    const simulation = cluster(14);
    const leader = leaderOf(simulation);
    const others = simulation.machines.filter((machine) => machine !== leader);
    for (const other of others) simulation.crash(other, 'poweredOff');
    const answers: string[] = [];
    for (let i = 0; i < 5; i++) leader.process?.callStore(put('a', `${i}`), (answer) => answers.push(verdict(answer)));
    mustBecome(simulation, 'answers', () => (answers.length === 5 ? undefined : 'some lack'), 10_000);
    assert.deepEqual(
      answers,
      Array.from({ length: 5 }, () => 'unknown'),
    );
    simulation.run(5_000);
    assert.equal(answers.length, 5);
  });

  it('P-48: an isolated leader stops serving reads', () => {
    const simulation = cluster(15);
    const leader = leaderOf(simulation);
    assert.equal(verdict(ask(simulation, leader, put('a', 'old'))), 'done');
    for (const other of simulation.machines) if (other !== leader) simulation.crash(other, 'poweredOff');
    assert.equal(verdict(ask(simulation, leader, get('a'))), 'NO_LEADER');
  });

  it('are refused immediately if they are too large or too many are waiting', () => {
    const simulation = cluster(16);
    const leader = leaderOf(simulation);
    assert.equal(verdict(ask(simulation, leader, put('a', 'x'.repeat(KV_REQUEST_BYTES_MAX)))), 'TOO_LARGE');
    const counts = new Map<string, number>();
    for (let i = 0; i < 6_000; i++)
      leader.process?.callStore(put('a', `${i}`), (answer) =>
        counts.set(verdict(answer), (counts.get(verdict(answer)) ?? 0) + 1),
      );
    const total = (): number => [...counts.values()].reduce((sum, count) => sum + count, 0);
    mustBecome(simulation, 'answers', () => (total() === 6_000 ? undefined : `${total()}`), 10_000);
    assert.deepEqual([...counts].sort(), [
      ['BUSY', 1_000],
      ['done', 5_000],
    ]);
  });

  it('I-23: take effect only once within a session, regardless of which node receives them', () => {
    const simulation = cluster(17, { nonVoters: 1 });
    const opened = ask(simulation, simulation.machines[3] as Machine, { kind: 'openSession' });
    assert(opened.kind === 'done' && opened.result.kind === 'session');
    const { session } = opened.result;
    for (const machine of simulation.machines)
      assert.equal(verdict(ask(simulation, machine, put('a', '1', { session, seq: 1, ackedBelow: 1 }))), 'done');
    const answer = ask(simulation, simulation.machines[0] as Machine, get('a'));
    assert(answer.kind === 'done' && answer.result.kind === 'range');
    assert.equal(answer.result.kvs[0]?.version, 1);
    // Sessions survive a restart of all nodes, so the same holds afterwards.
    for (const machine of simulation.machines) simulation.crash(machine, 'killed');
    simulation.run(1_000);
    for (const machine of simulation.machines) simulation.start(machine);
    mustBecome(simulation, 'being whole', () => missing(simulation), 60_000);
    const again = put('a', '1', { session, seq: 1, ackedBelow: 1 });
    assert.equal(verdict(ask(simulation, simulation.machines[1] as Machine, again)), 'done');
    assert.equal(
      verdict(ask(simulation, simulation.machines[1] as Machine, { kind: 'closeSession', session })),
      'done',
    );
    assert.equal(verdict(ask(simulation, simulation.machines[2] as Machine, again)), 'SESSION_EXPIRED');
  });
});

describe('request frames', () => {
  const frame = (message: PeerMessage): Uint8Array =>
    encodePeerFrame({
      clusterId: undefined,
      from: 'a@0000000000000000' as never,
      to: 'b@0000000000000000' as never,
      message,
    });

  it("survive a round trip, and are rejected if a peer tries to expire other clients' sessions", () => {
    const item = encodeKvItem(put('a', '1') as Extract<KvRequest, { kind: 'mutate' }>);
    const read = get('b') as Extract<KvRequest, { kind: 'read' }>;
    const limits = { revisions: 1_000, ageMs: 60_000, bytes: 1_024 };
    const message: PeerMessage = {
      kind: 'kvRequests',
      hops: 1,
      requests: [
        { id: 7, request: { kind: 'item', item } },
        { id: 8, request: read },
        // This request is sent when a watch starts on a node other than the leader.
        { id: 9, request: { kind: 'item', item: encodeKvItem({ kind: 'keepHistory', limits }) } },
      ],
    };
    assert.deepEqual(decodePeerFrame(frame(message)).message, message);
    const expiry = encodeKvItem({ kind: 'expireSessions', term: 1, idleMs: 0 });
    const hostile: PeerMessage = {
      kind: 'kvRequests',
      hops: 1,
      requests: [{ id: 1, request: { kind: 'item', item: expiry } }],
    };
    assert.throws(() => decodePeerFrame(frame(hostile)), /must not send requests of type expireSessions/);
  });
});
