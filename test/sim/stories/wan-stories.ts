/** Bulk data on slow and long links, in clusters of complete nodes with the default timing (raft.md 12.5). */
import assert from 'node:assert/strict';
import { utf8 } from '../../../src/base/bytes.ts';
import type { KvRequest } from '../../../src/model/kv/kv.ts';
import type { NodeKind } from '../../../src/model/node/node-state.ts';
import { Bandwidth } from '../world/bandwidth.ts';
import { followerOf, form, leaderOf, type Scenario, whole } from './scenarios.ts';
import type { Machine, Simulation } from '../world/simulation.ts';
import { mustBecome } from '../runs/swarm.ts';
import type { StoreResponse } from '../../../src/model/kv/store-request.ts';

const MB = 1e6;
const VALUE_BYTES = 50_000;
const ADAPTIVE = { isTimingAdaptive: true };
const SHORT_LOG = { ...ADAPTIVE, snapshots: { entries: 150, trailing: 10 } };

interface Path {
  readonly mbit: number;
  readonly rttMs: number;
}

const SLOW: Path = { mbit: 10, rttMs: 2 };
const PATHS: readonly Path[] = [SLOW, { mbit: 1_000, rttMs: 150 }, { mbit: 10, rttMs: 150 }];

/** Changes the network, and gives the cluster time to adapt. The delay grows in steps, which avoids a sudden gap. */
function shape(simulation: Simulation, { mbit, rttMs }: Path): Bandwidth {
  const { network } = simulation;
  network.bandwidth = new Bandwidth(mbit);
  for (let step = 1; step <= 5; step++) {
    network.options = { ...network.options, delayMinMs: (rttMs * step) / 10 };
    simulation.run(1_000);
  }
  simulation.run(3_000);
  return network.bandwidth;
}

function putOf(key: string, bytes: number): KvRequest {
  const mutation = { kind: 'put', key: utf8(key), value: new Uint8Array(bytes), prevKv: false } as const;
  return { kind: 'mutate', mutation, session: undefined };
}

/** Sends the requests concurrently, and returns the time until all have succeeded. */
function mustServe(simulation: Simulation, via: Machine, requests: readonly KvRequest[]): number {
  const answers: StoreResponse[] = [];
  for (const request of requests) via.process?.callStore(request, (answer) => answers.push(answer));
  const lacking = (): string | undefined => (answers.length < requests.length ? 'some are missing' : undefined);
  const tookMs = mustBecome(simulation, 'the responses', lacking, 60_000);
  assert.deepEqual(
    answers.filter((answer) => answer.kind !== 'done'),
    [],
  );
  return tookMs;
}

function formWith(simulation: Simulation, bytes: number): void {
  form(simulation);
  for (let i = 0; i < bytes / VALUE_BYTES; i++)
    mustServe(simulation, leaderOf(simulation), [putOf(`key ${i}`, VALUE_BYTES)]);
}

function repeat(simulation: Simulation, intervalMs: number, act: () => void): void {
  act();
  simulation.at(simulation.now + intervalMs, () => repeat(simulation, intervalMs, act));
}

/** Returns a list that collects the lost leases and leaders of the machines that exist now. */
function watchLosses(simulation: Simulation): string[] {
  const losses: string[] = [];
  const processes = simulation.processes();
  simulation.watchers.push((process, { kind }) => {
    if (processes.includes(process) && (kind === 'leaseLost' || kind === 'leaderLost'))
      losses.push(`machine ${process.machine}: ${kind} at ${simulation.now}`);
  });
  return losses;
}

function startJoining(simulation: Simulation, kind: NodeKind): Machine {
  repeat(simulation, 100, () => simulation.leader()?.process?.callStore(putOf('light', 100), () => undefined));
  const machine = simulation.addMachine(kind);
  simulation.start(machine);
  return machine;
}

function assertReceived(bandwidth: Bandwidth, machine: Machine, bytesMax: number): void {
  const bytes = bandwidth.receivedBy(machine.number);
  assert.ok(bytes <= bytesMax, `${machine.nodeId} received ${bytes} bytes, more than ${bytesMax}`);
}

function joining(kind: NodeKind, path: Path, source: 'a snapshot' | 'the log'): Scenario {
  const bytes = (source === 'the log' ? 7 : 10) * MB;
  return {
    name: `a ${kind} joins through ${source} at ${path.mbit} Mbit/s and ${path.rttMs} ms, and reports its progress`,
    options: source === 'the log' ? ADAPTIVE : SHORT_LOG,
    play: (simulation) => {
      formWith(simulation, bytes);
      const bandwidth = shape(simulation, path);
      const losses = watchLosses(simulation);
      const machine = startJoining(simulation, kind);
      const advice = new Set<string>();
      repeat(simulation, 250, () => advice.add(simulation.view(machine)?.waiting?.advice ?? ''));
      const tookMs = whole(simulation, 'the join', (1.3 * bytes) / (125 * path.mbit) + 2_000 + 50 * path.rttMs);
      simulation.run(2_000);
      assertReceived(bandwidth, machine, 1.3 * bytes);
      assert.deepEqual(losses, []);
      assert.doesNotMatch([...advice].join(), /Raft port/);
      if (path.mbit === SLOW.mbit)
        assert.match([...advice].join(), new RegExp(`receiving ${source} from [^,]*\\([5-9]\\d %\\)`));
      return tookMs;
    },
  };
}

function joiningAcrossElection(kind: NodeKind): Scenario {
  const restarts = kind === 'voter' ? 1 : 0;
  return {
    name: `the snapshot for a ${kind} ${restarts === 0 ? 'continues' : 'starts again once'} after a leader change`,
    options: SHORT_LOG,
    play: (simulation) => {
      formWith(simulation, 10 * MB);
      const bandwidth = shape(simulation, SLOW);
      const machine = startJoining(simulation, kind);
      const lacking = (): string | undefined =>
        bandwidth.receivedBy(machine.number) < 5 * MB ? 'too little' : undefined;
      mustBecome(simulation, 'half of the snapshot', lacking, 10_000);
      const leader = leaderOf(simulation);
      leader.process?.pause(1_500, 'stopped');
      const tookMs = whole(simulation, 'the join', 20_000);
      assert.notEqual(leaderOf(simulation).nodeId, leader.nodeId);
      assertReceived(bandwidth, machine, (13 + 5 * restarts) * MB);
      return tookMs;
    },
  };
}

function largePuts(path: Path, voters: number): Scenario {
  return {
    name: `puts of 1 MB among ${voters} voters at ${path.mbit} Mbit/s and ${path.rttMs} ms cost no leader and no lease`,
    options: { ...ADAPTIVE, voters, nonVoters: 1 },
    play: (simulation) => {
      form(simulation);
      const bandwidth = shape(simulation, path);
      const losses = watchLosses(simulation);
      const nonVoter = simulation.machines.at(-1) as Machine;
      const follower = followerOf(simulation);
      const id = '7';
      const startedAt = simulation.now;
      follower.process?.callStore({ kind: 'grantLease', id, ttlSeconds: 2 }, () => undefined);
      simulation.run(1_000);
      repeat(simulation, 500, () => {
        const sentAt = simulation.now;
        follower.process?.callStore({ kind: 'renewLease', id }, ({ kind }) => {
          if (kind !== 'done' || simulation.now - sentAt > 1_500) losses.push(`a late renewal at ${simulation.now}`);
        });
      });
      for (const via of [leaderOf(simulation), follower, nonVoter])
        mustServe(
          simulation,
          via,
          ['a', 'b', 'c'].map((key) => putOf(key, MB)),
        );
      simulation.run(5_000);
      assert.deepEqual(losses, []);
      for (const machine of [follower, nonVoter]) assertReceived(bandwidth, machine, 1.3 * 9 * MB);
      return simulation.now - startedAt;
    },
  };
}

function lossy(percent: number, rttMs: number): Scenario {
  return {
    name: `with ${percent} % loss at ${rttMs} ms, no shard moves for five minutes after a minute of adapting`,
    options: { ...ADAPTIVE, nonVoters: 2 },
    play: (simulation) => {
      form(simulation);
      const { network } = simulation;
      network.bandwidth = new Bandwidth(1_000);
      network.options = { ...network.options, loss: percent / 100, delayMinMs: rttMs / 4, delayMeanMs: rttMs / 4 };
      simulation.run(60_000);
      const moves: number[] = [];
      simulation.watchers.push((_process, { kind }) => void (kind === 'shardMapChanged' && moves.push(simulation.now)));
      simulation.run(300_000);
      assert.deepEqual(moves, []);
      return simulation.view(simulation.machines[0] as Machine)?.timing?.leaseMs ?? 0;
    },
  };
}

export const WAN_STORIES: readonly Scenario[] = [
  ...(['voter', 'non-voter'] as const).flatMap((kind) => [
    ...PATHS.flatMap((path) => [joining(kind, path, 'a snapshot'), joining(kind, path, 'the log')]),
    joining(kind, { mbit: 100, rttMs: 300 }, 'a snapshot'),
    joiningAcrossElection(kind),
  ]),
  ...PATHS.flatMap((path) => [largePuts(path, 3), largePuts(path, 5)]),
  ...[1, 5, 10].map((percent) => lossy(percent, 10)),
  {
    name: 'a large response crosses a link of 2 Mbit/s once',
    options: ADAPTIVE,
    play: (simulation) => {
      formWith(simulation, 3 * MB);
      const bandwidth = shape(simulation, { mbit: 2, rttMs: 2 });
      const losses = watchLosses(simulation);
      const mutation = { kind: 'delete', key: utf8('k'), rangeEnd: utf8('l'), prevKv: true } as const;
      const via = followerOf(simulation);
      const tookMs = mustServe(simulation, via, [{ kind: 'mutate', mutation, session: undefined }]);
      assert.deepEqual(losses, []);
      assertReceived(bandwidth, via, 1.3 * 3 * MB);
      return tookMs;
    },
  },
  {
    name: 'O-22: the shards of a dead node move although some write is always in flight',
    options: ADAPTIVE,
    play: (simulation) => {
      form(simulation);
      shape(simulation, { mbit: 1_000, rttMs: 40 });
      const leader = leaderOf(simulation);
      repeat(simulation, 20, () => leader.process?.callStore(putOf('light', 100), () => undefined));
      simulation.crash(followerOf(simulation), 'killed');
      const lacking = (): string | undefined =>
        simulation.view(leader)?.shardMap?.owners.length === 2 ? undefined : 'its shards have not moved';
      return mustBecome(simulation, 'the failover', lacking, (simulation.view(leader)?.timing?.leaseMs ?? 0) + 600);
    },
  },
  {
    name: 'I-36: a backlog that does not advance does not keep a leader in place',
    options: ADAPTIVE,
    play: (simulation) => {
      form(simulation);
      shape(simulation, SLOW);
      const leader = leaderOf(simulation);
      simulation.network.narrowed.add(leader.number);
      leader.process?.callStore(putOf('large', MB), () => undefined);
      const lacking = (): string | undefined =>
        (simulation.leader() ?? leader) === leader ? 'there is none' : undefined;
      return mustBecome(simulation, 'another leader', lacking, 6_000);
    },
  },
];
