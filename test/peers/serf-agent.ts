/** A real `serf agent` on the loopback interface, controlled through the real CLI. */
import { formatEndpoint, type Endpoint } from '../../src/model/endpoint.ts';
import { until } from '../support/until.ts';
import { PeerProcess, runProgram } from './peer.ts';
import { freePort } from '../support/ports.ts';

export interface AgentMember {
  readonly name: string;
  readonly addr: string;
  readonly status: string;
  readonly tags: Readonly<Record<string, string>>;
}

export class SerfAgent {
  readonly name: string;
  readonly address: Endpoint;
  /** The RPC address that the CLI connects to. */
  readonly rpc: string;
  readonly #rpcAuth: readonly string[];
  readonly #process: PeerProcess;
  #quietFrom = 0;

  private constructor(name: string, address: Endpoint, rpc: string, process: PeerProcess, rpcKey: string | undefined) {
    this.name = name;
    this.address = address;
    this.rpc = rpc;
    this.#rpcAuth = rpcKey === undefined ? [] : [`-rpc-auth=${rpcKey}`];
    this.#process = process;
  }

  static async start(name: string, args: readonly string[] = [], at?: Endpoint, rpcKey?: string): Promise<SerfAgent> {
    const address = at ?? { host: '127.0.0.1', port: await freePort() };
    const rpc = `127.0.0.1:${await freePort()}`;
    const bind = `-bind=${formatEndpoint(address)}`;
    const process = new PeerProcess('serf', [
      'agent',
      `-node=${name}`,
      bind,
      `-rpc-addr=${rpc}`,
      '-log-level=debug',
      ...args,
    ]);
    const agent = new SerfAgent(name, address, rpc, process, rpcKey);
    await until(`agent ${name} answers`, async () => agent.#isReady(), 60_000);
    return agent;
  }

  /** Runs a command of the real CLI against this agent. */
  async cli(command: string, ...args: readonly string[]): Promise<string> {
    return runProgram('serf', [command, `-rpc-addr=${this.rpc}`, ...this.#rpcAuth, ...args]);
  }

  async members(): Promise<readonly AgentMember[]> {
    const answer = JSON.parse(await this.cli('members', '-format=json')) as {
      readonly members: readonly AgentMember[];
    };
    return answer.members;
  }

  /** Returns the sorted `name:status` of all members, for comparison. */
  async statuses(): Promise<string> {
    const members = await this.members();
    return members
      .map((member) => `${member.name}:${member.status}`)
      .sort()
      .join(' ');
  }

  /** Marks the point after which the log should contain no warnings. */
  beginQuiet(): void {
    this.#quietFrom = this.#process.lines.length;
  }

  /**
   * Returns the warnings and errors since {@link beginQuiet}, except those caused by the test's `serf` commands exiting
   * before the agent finished responding.
   */
  trouble(): readonly string[] {
    return this.#process.lines
      .slice(this.#quietFrom)
      .filter(
        (line) =>
          /\[(?:WARN|ERR)\]/.test(line) &&
          !/agent\.ipc: Failed to stream|agent\.ipc: failed to decode request header: .*reset by peer/.test(line),
      );
  }

  get log(): string {
    return this.#process.lines.join('\n');
  }

  /** Suspends or resumes the whole process. */
  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#process.signal(signal);
  }

  get hasEnded(): boolean {
    return this.#process.hasEnded;
  }

  async kill(): Promise<void> {
    await this.#process.stop('SIGKILL');
  }

  /** Makes the agent leave gracefully by sending SIGINT. */
  async leave(): Promise<void> {
    await this.#process.stop('SIGINT');
  }

  async #isReady(): Promise<string | true> {
    if (this.#process.hasEnded) throw new Error(`agent ${this.name} ended:\n${this.log}`);
    try {
      await this.members();
      return true;
    } catch (error) {
      return String(error);
    }
  }
}
