/** Three machines that run the README's LAN command, and the things that can happen to them. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { SpawnedProcess } from '../../../support/spawned-process.ts';
import { IN_EVERY_THREAD } from '../../../support/thread-preload.ts';
import { until } from '../../../support/until.ts';
import { BUILD, Lan, logs, pressCtrlC } from '../../support/lan.ts';
import { namespaceOf } from '../../support/network-namespaces.ts';
import { SmallDisk } from '../../support/small-disk.ts';
import { WrongClock } from '../../support/wrong-clock.ts';

export const MACHINES = [1, 2, 3] as const;
export const TIMEOUT_MS = 180_000;
const LAPTOP = 4;
const FORWARDER = fileURLToPath(new URL('../../programs/forwarder.js', import.meta.url));
const OPTIONS = ['--cluster-name', 'lab'];
/** A busy test machine delays event loops, which is not the incident under test. */
const CHECK = ['check', '--loop-delay', '1m:1m'];

export interface Setup {
  readonly isLeader?: boolean;
  readonly hasSmallDisk?: boolean;
  readonly options?: readonly string[];
  /** The value of `FUNKNODE_SECRET` on every machine. */
  readonly secret?: string;
}

interface Result {
  readonly code: number | null;
  readonly output: string;
}

export class IncidentLan implements AsyncDisposable {
  readonly #lan: Lan = new Lan(LAPTOP);
  readonly #nodes: Map<number, SpawnedProcess> = new Map();
  readonly #variables: Map<number, Readonly<Record<string, string>>> = new Map();
  #disk: SmallDisk | undefined;
  #clock: WrongClock | undefined;
  #options: readonly string[] = OPTIONS;

  /** Starts the cluster. pc3 is a follower, unless `isLeader` is set. */
  async form({ isLeader = false, hasSmallDisk = false, options = [], secret }: Setup): Promise<void> {
    if (secret !== undefined) for (const at of MACHINES) this.#setVariables(at, { FUNKNODE_SECRET: secret });
    this.#options = [...OPTIONS, ...options];
    if (hasSmallDisk) {
      this.#disk = await SmallDisk.mount(join(this.#lan.home(3), '.local'), 12);
      this.#lan.wrappers.set(3, this.#disk.wrap);
    }
    for (const at of isLeader ? [3, 1, 2] : MACHINES) this.#nodes.set(at, await this.#lan.serve(at, this.#options));
    await this.untilHealthy();
    assert.equal(/^Role: +Leader$/m.test((await this.funkctl(3, 'status')).output), isLeader);
  }

  get disk(): SmallDisk {
    return this.#disk ?? assert.fail('pc3 has no disk of its own');
  }

  async funkctl(at: number, ...args: string[]): Promise<Result> {
    const command = this.#lan.spawn(at, [BUILD.funkctl, ...args]);
    const { code } = await command.endedOrKilled(TIMEOUT_MS);
    return { code, output: command.output };
  }

  /** Runs a command that must succeed. */
  async run(at: number, command: string): Promise<string> {
    const { code, output } = await this.funkctl(at, ...command.split(' '));
    assert.equal(code, 0, `funkctl ${command}: ${output}`);
    return output;
  }

  check(at: number, ...args: string[]): Promise<Result> {
    return this.funkctl(at, ...CHECK, ...args);
  }

  /** Runs a Node.js program on a machine, and returns its output. */
  async node(at: number, ...args: string[]): Promise<string> {
    const program = this.#lan.spawn(at, args);
    await program.endedOrKilled(TIMEOUT_MS);
    return program.output;
  }

  async untilHealthy(): Promise<void> {
    for (const at of MACHINES)
      await until(
        `pc${at} reports a healthy cluster`,
        async () => {
          const [check, status] = [await this.check(at), await this.funkctl(at, 'status')];
          const isHealthy = /^FUNKNODE OK - healthy; 1 of 3 voters can fail/.test(check.output) && status.code === 0;
          return (isHealthy && !/^(Problem|Notice|Waiting for):/m.test(status.output)) || check.output + status.output;
        },
        TIMEOUT_MS,
      );
  }

  start(at: number): void {
    this.#nodes.set(at, this.#lan.start(at, this.#options));
  }

  /** Starts a node whose wall clock is ahead. */
  startAhead(at: number, ms: number): void {
    const preload = join(this.#lan.home(at), 'clock.cjs');
    writeFileSync(preload, `${IN_EVERY_THREAD} const { now } = Date; Date.now = () => now() + ${ms};`);
    this.#nodes.set(at, this.#lan.spawn(at, ['--require', preload, BUILD.funknode, '--zeroconf', ...this.#options]));
  }

  /** Sets pc3's clock, for the programs that have started there since the first call. */
  setDaysAhead(days: number): void {
    this.#clock ??= new WrongClock();
    this.#clock.setDaysAhead(days);
    this.#setVariables(3, this.#clock.env);
  }

  /** Restarts a node with another value of `FUNKNODE_SECRET`, which the machine's other programs get too. */
  async restartWithSecret(at: number, secret: string): Promise<void> {
    await this.stop(at);
    this.#setVariables(at, { FUNKNODE_SECRET: secret });
    this.start(at);
    await logs(this.#nodes.get(at) ?? assert.fail(), /member \w+ joined/);
  }

  #setVariables(at: number, variables: Readonly<Record<string, string>>): void {
    const all = { ...this.#variables.get(at), ...variables };
    this.#variables.set(at, all);
    this.#lan.wrappers.set(at, ['env', ...Object.entries(all).map(([name, value]) => `${name}=${value}`)]);
  }

  /** Returns the log of the node's current process. */
  log(at: number): string {
    return this.#nodes.get(at)?.output ?? '';
  }

  /** Runs `check` on a fourth machine, whose only way into the cluster is a TCP forwarder to one node. */
  async checkThroughTunnel(to: number, ...args: string[]): Promise<Result> {
    if (!this.#variables.has(LAPTOP)) {
      this.#setVariables(LAPTOP, this.#variables.get(1) ?? {});
      this.nft(
        LAPTOP,
        'table ip wall { chain c { type filter hook output priority 0; ip daddr != 127.0.0.1 drop; }; }',
      );
    }
    const socket = join(this.#lan.home(to), 'tunnel');
    rmSync(socket, { force: true });
    await using far = this.#lan.spawn(to, [FORWARDER, socket, '7948']);
    await using near = this.#lan.spawn(LAPTOP, [FORWARDER, '17948', socket]);
    await Promise.all([logs(far, /listening/), logs(near, /listening/)]);
    return await this.check(LAPTOP, '--endpoint', '127.0.0.1:17948', ...args);
  }

  /** Runs the usual command on a machine whose node is still running. */
  startSecond(at: number): Promise<SpawnedProcess> {
    return this.#lan.serve(at, this.#options);
  }

  signal(at: number, signal: NodeJS.Signals): void {
    this.#nodes.get(at)?.signal(signal);
  }

  async stop(at: number): Promise<void> {
    await pressCtrlC(this.#nodes.get(at) ?? assert.fail());
  }

  async kill(at: number): Promise<void> {
    this.signal(at, 'SIGKILL');
    await this.#nodes.get(at)?.endedOrKilled();
  }

  /** The link goes first, so that the other machines get no reset. */
  async powerOff(at: number): Promise<void> {
    this.setLink(at, false);
    await this.kill(at);
  }

  powerOn(at: number): void {
    this.setLink(at, true);
    this.start(at);
  }

  /** Connects or disconnects the machine at a switch, so that its own interface stays up. */
  setLink(at: number, isConnected: boolean): void {
    const link = ['link', 'set', `port${at}`, 'master', isConnected ? 'left' : 'right'];
    execFileSync('ip', ['-n', this.#lan.namespaces.middle, ...link]);
  }

  /** Takes the carrier from the machine's interface, which keeps its address. */
  setCable(at: number, isPlugged: boolean): void {
    execFileSync('ip', ['-n', this.#lan.namespaces.middle, 'link', 'set', `port${at}`, isPlugged ? 'up' : 'down']);
  }

  wipe(at: number): void {
    rmSync(this.#lan.home(at), { recursive: true });
  }

  nft(at: number, command: string): void {
    execFileSync('ip', ['netns', 'exec', namespaceOf(this.#lan.namespaces.prefix, at), 'nft', command]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(MACHINES.map((at) => this.kill(at)));
    await this.#disk?.[Symbol.asyncDispose]();
    await this.#lan[Symbol.asyncDispose]();
  }
}
