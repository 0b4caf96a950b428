/** One side's members: a funknode or a Serf agent on each host, with default settings. */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectManagement, secretCredentials } from '../../src/client.ts';
import { addressOf } from '../../test/e2e/support/network-namespaces.ts';
import type { SpawnedProcess } from '../../test/support/spawned-process.ts';
import { AgentRpc, type Fields } from '../lib/agent-rpc.ts';
import { scratch } from '../lib/program.ts';
import { CLIENT, type Hosts } from './hosts.ts';
import { type Sighting, sightingOfLog, sightingOfWatch, sightingsOfRecord, TAG } from './sightings.ts';

export type Side = 'funknode' | 'serf';
export type Interface = 'rpc' | 'grpc' | 'library';

export const GOSSIP_PORTS: Readonly<Record<Side, number>> = { funknode: 7946, serf: 8946 };
const RPC_PORTS: Readonly<Record<Side, number>> = { funknode: 7373, serf: 8373 };
const MANAGEMENT_PORT = 7948;
const TIMEOUT_MS = 90_000;
const POLL_MS = 20;
const SECRET: string = randomBytes(32).toString('base64');
const SECRET_FILE: string = join(scratch, 'secret');
const RPC_KEY: string = randomBytes(16).toString('hex');

interface Member {
  readonly process: SpawnedProcess;
  readonly rpc: AgentRpc;
  /** When this member first reported each sighting since `forget`. */
  readonly seenAt: Map<Sighting, number>;
  readonly ended: AbortController;
}

export class Members {
  readonly side: Side;
  readonly via: Interface;
  falseFailures = 0;
  readonly #failures: Set<Sighting> = new Set();
  readonly #hosts: Hosts;
  readonly #isSecured: boolean;
  readonly #members: Map<number, Member> = new Map();
  #tagValue = '';

  /** `via` applies to funknode. An agent's RPC delays member events by a second, so its log is read instead. */
  constructor(hosts: Hosts, side: Side, via: Interface, isSecured: boolean) {
    this.#hosts = hosts;
    this.side = side;
    this.via = side === 'serf' ? 'rpc' : via;
    this.#isSecured = isSecured;
    writeFileSync(SECRET_FILE, SECRET, { mode: 0o600 });
  }

  async start(at: number): Promise<void> {
    const seenAt = new Map<Sighting, number>();
    const see = (sighting: Sighting, time = performance.now()): void => {
      if (!seenAt.has(sighting)) seenAt.set(sighting, time);
      if (sighting.startsWith('failed ')) this.#failures.add(sighting);
    };
    const process = this.side === 'serf' ? this.#spawnAgent(at) : this.#spawnNode(at);
    process.onLine((line) => {
      const sighting = this.side === 'serf' ? sightingOfLog(line, this.#tagValue) : /^sighting (.*)/.exec(line)?.[1];
      if (sighting !== undefined) see(sighting);
    });
    const rpc = await AgentRpc.to(RPC_PORTS[this.side], addressOf(at), TIMEOUT_MS);
    await rpc.call('auth', { AuthKey: RPC_KEY });
    const ended = new AbortController();
    this.#members.set(at, { process, rpc, seenAt, ended });
    const onRecord = (record: Fields, time: number): void => {
      for (const sighting of sightingsOfRecord(record)) see(sighting, time);
    };
    const types = this.side === 'serf' ? 'user' : 'user,member-join,member-update,member-leave,member-failed';
    if (this.via === 'rpc') await rpc.call('stream', { Type: types }, onRecord);
    if (this.via === 'grpc') void this.#watch(at, see, ended.signal);
  }

  /** Sends `signal`, and resolves when the process has ended. */
  async stop(at: number, signal: 'SIGINT' | 'SIGKILL'): Promise<void> {
    const { process, rpc, ended } = this.#member(at);
    this.#members.delete(at);
    process.signal(signal);
    ended.abort();
    rpc.close();
    await process.endedOrKilled(TIMEOUT_MS);
  }

  async setTag(at: number, value: string): Promise<void> {
    this.#tagValue = value;
    await this.rpcOf(at).call('tags', { Tags: { [TAG]: value } });
  }

  rpcOf(at: number): AgentRpc {
    return this.#member(at).rpc;
  }

  /** Counts the members that have been reported as failed since the last call, except for the `expected` report. */
  countFalseFailures(expected?: Sighting): void {
    this.falseFailures += [...this.#failures].filter((sighting) => sighting !== expected).length;
    this.#failures.clear();
  }

  forget(): void {
    for (const { seenAt } of this.#members.values()) seenAt.clear();
  }

  /** Resolves with the time at which the last member but `source` reported a sighting that starts with `prefix`. */
  async seenByAll(prefix: Sighting, source: number): Promise<number> {
    const timeOf = ({ seenAt }: Member): number =>
      seenAt.entries().find(([sighting]) => `${sighting} `.startsWith(`${prefix} `))?.[1] ?? Number.POSITIVE_INFINITY;
    const others = [...this.#members].filter(([at]) => at !== source);
    const last = (): number => Math.max(...others.map(([, member]) => timeOf(member)));
    await this.#until(`all members report "${prefix}"`, () => Number.isFinite(last()));
    return last();
  }

  /** Resolves when every member lists all hosts as alive. */
  async formed(): Promise<void> {
    const count = this.#hosts.numbers.length;
    for (const { rpc } of this.#members.values())
      await this.#until('all members are alive', async () => {
        const listed = await new Promise<Fields>((resolve) => void rpc.call('members', undefined, resolve));
        return sightingsOfRecord(listed).filter((one) => one.startsWith('alive ')).length === count;
      });
  }

  async #until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
    const deadline = performance.now() + TIMEOUT_MS;
    while (!(await holds())) {
      if (performance.now() > deadline) throw new Error(`${this.side}: not within ${TIMEOUT_MS} ms: ${what}`);
      await sleep(POLL_MS);
    }
  }

  #member(at: number): Member {
    const member = this.#members.get(at);
    if (member === undefined) throw new Error(`${this.side} is not running on host ${at}`);
    return member;
  }

  async #watch(at: number, see: (sighting: Sighting) => void, signal: AbortSignal): Promise<void> {
    const secured = this.#isSecured && { credentials: secretCredentials(SECRET) };
    using client = await connectManagement(`${addressOf(at)}:${MANAGEMENT_PORT}`, { ...secured });
    try {
      for await (const change of client.watch({ signal })) {
        if (change.kind === 'member') see(sightingOfWatch(change.member));
        if (change.kind === 'members') for (const member of change.members) see(sightingOfWatch(member));
      }
    } catch (error) {
      if (!signal.aborted) process.stderr.write(`the watch of host ${at} has ended: ${String(error)}\n`);
    }
  }

  #spawnAgent(at: number): SpawnedProcess {
    const config = join(scratch, 'serf.json');
    writeFileSync(config, JSON.stringify({ rpc_auth: RPC_KEY, ...(this.#isSecured && { encrypt_key: SECRET }) }));
    const peer = [...this.#members.keys()].slice(0, 1).map((other) => `-join=${addressOf(other)}:${GOSSIP_PORTS.serf}`);
    const addresses = [`-bind=${addressOf(at)}:${GOSSIP_PORTS.serf}`, `-rpc-addr=${addressOf(at)}:${RPC_PORTS.serf}`];
    return this.#hosts.spawnProgram(at, 'serf', [
      'agent',
      `-node=n${at}`,
      `-config-file=${config}`,
      ...addresses,
      ...peer,
    ]);
  }

  #spawnNode(at: number): SpawnedProcess {
    const options = {
      nodeId: `n${at}`,
      serfRpcAddr: `${addressOf(at)}:${RPC_PORTS.funknode}`,
      serfRpcAuth: RPC_KEY,
      ...(this.#isSecured ? { secretFile: SECRET_FILE } : { trustedClients: `${CLIENT}/32` }),
    };
    if (this.via === 'library') {
      const program = join(import.meta.dirname, 'embedded-member.js');
      return this.#hosts.spawn(at, [program, JSON.stringify({ ...options, zeroconf: true, clusterName: 'bench' })]);
    }
    const toFlag = (name: string): string => `--${name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
    return this.#hosts.start(
      at,
      Object.entries(options).flatMap(([name, value]) => [toFlag(name), value]),
    );
  }
}
