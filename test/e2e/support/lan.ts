/** Machines on one LAN, each with its own host name and home directory, on which a user types commands. */
import assert from 'node:assert/strict';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Build, openBuild } from '../../compat/build.ts';
import { SpawnedProcess } from '../../support/spawned-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';
import { ROOT } from '../../tools/source-tree.ts';
import { addressOf, Namespaces, namespaceOf } from './network-namespaces.ts';

/** Set this variable to test a release or an installed package instead of the checkout. */
export const BUILD: Build = openBuild(process.env['TESTED_BUILD'] ?? ROOT);
const TIMEOUT_MS = 90_000;

export class Lan implements AsyncDisposable {
  readonly namespaces: Namespaces;
  /** For each machine that needs one, the command prefix for its programs, such as that of a `SmallDisk`. */
  readonly wrappers: Map<number, readonly string[]> = new Map();
  readonly #directory: string = tempDir('lan');
  readonly #processes: SpawnedProcess[] = [];
  readonly #hasDebianHosts: boolean;

  /** With `hasDebianHosts`, a machine resolves its own name to 127.0.1.1, and the others' names to their addresses. */
  constructor(machines: number, { hasDebianHosts = false }: { readonly hasDebianHosts?: boolean } = {}) {
    this.namespaces = new Namespaces(machines);
    this.#hasDebianHosts = hasDebianHosts;
    const all = Array.from({ length: machines }, (_, index) => index + 1);
    for (const at of hasDebianHosts ? all : []) {
      const lines = all.map((other) => `${other === at ? '127.0.1.1' : addressOf(other)}\tpc${other}.lan pc${other}\n`);
      writeFileSync(`${this.home(at)}.hosts`, `127.0.0.1\tlocalhost\n${lines.join('')}`);
    }
  }

  home(at: number): string {
    return join(this.#directory, `pc${at}`);
  }

  /** Runs a Node.js program on a machine, whose host name is `pc1`, `pc2` and so on. */
  spawn(at: number, args: readonly string[]): SpawnedProcess {
    return this.spawnProgram(at, process.execPath, args);
  }

  spawnProgram(at: number, executable: string, args: readonly string[]): SpawnedProcess {
    const cwd = this.home(at);
    mkdirSync(cwd, { recursive: true });
    const hosts = this.#hasDebianHosts ? 'mount --bind "$HOME.hosts" /etc/hosts; ' : '';
    const script = `${hosts}hostname pc${at}; exec "$@"`;
    const named = ['unshare', '--uts', '--mount', 'sh', '-ec', script, 'sh', executable, ...args];
    const inNamespace = ['ip', 'netns', 'exec', namespaceOf(this.namespaces.prefix, at), ...named];
    const [program = '', ...command] = [...(this.wrappers.get(at) ?? []), ...inNamespace];
    const spawned = new SpawnedProcess(program, command, {
      name: `pc${at}`,
      cwd,
      env: { PATH: process.env['PATH'], HOME: cwd },
    });
    this.#processes.push(spawned);
    return spawned;
  }

  start(at: number, args: readonly string[] = [], build: Build = BUILD): SpawnedProcess {
    return this.spawn(at, [build.funknode, '--zeroconf', '--log-format', 'text', ...args]);
  }

  /** Starts a node, and waits until it serves. */
  async serve(at: number, args: readonly string[] = [], build: Build = BUILD): Promise<SpawnedProcess> {
    const node = this.start(at, args, build);
    await logs(node, /state Operational/);
    return node;
  }

  async run(at: number, program: 'funknode' | 'funkctl', ...args: string[]): Promise<string> {
    const command = this.spawn(at, [BUILD[program], ...args]);
    await command.endedOrKilled(TIMEOUT_MS);
    return command.output;
  }

  /**
   * Converts a backup to that of a copy with another name, and returns its path. Restoring it under the original's name
   * gives a copy that has that name, but does not replace the original.
   */
  async backUpCopyOf(at: number, backup: string): Promise<string> {
    await this.run(at, 'funknode', 'restore', backup, '--data-dir', 'copy', '--cluster-name', 'copy');
    await this.run(at, 'funknode', 'backup', 'save', 'copy', 'copy.backup');
    return join(this.home(at), 'copy.backup');
  }

  /** Repeats a `funkctl` command until its output matches, and returns the match. */
  async expect(at: number, command: string, expected: RegExp): Promise<string[]> {
    let output = '';
    const matches = async (): Promise<true | string> => {
      output = await this.run(at, 'funkctl', ...command.split(' '));
      return expected.test(output) || output;
    };
    await until(`funkctl ${command} on pc${at} prints ${expected}`, matches, TIMEOUT_MS);
    return expected.exec(output) ?? [];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#processes.map((each) => each[Symbol.asyncDispose]()));
    this.namespaces[Symbol.dispose]();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}

/** Waits until the output matches, starting at the offset `from`. */
export function logs(node: SpawnedProcess, expected: RegExp, from = 0): Promise<RegExpExecArray> {
  return node.waitUntil(String(expected), () => expected.exec(node.output.slice(from)) ?? undefined, TIMEOUT_MS);
}

export async function pressCtrlC(node: SpawnedProcess): Promise<void> {
  node.signal('SIGINT');
  assert.equal(await node.exitCode(TIMEOUT_MS), 0, node.output);
}
