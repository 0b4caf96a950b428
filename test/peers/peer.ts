/**
 * Real programs of other makers, as peers in tests. Policy: where a program is missing, its tests are skipped and say so; with
 * FUNKNODE_PEERS=required they fail instead.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { accessSync, constants } from 'node:fs';
import { delimiter, join } from 'node:path';
import type { TestContext } from 'node:test';
import { promisify } from 'node:util';

const execFileAsync = promisify(execFile);

/**
 * The path of a program on `PATH`. Missing, it skips the test and answers undefined; with `FUNKNODE_PEERS=required` a missing
 * peer fails it instead, so that a machine that is meant to have all of them cannot pass by having none.
 */
export function peerOrSkip(test: TestContext, program: string): string | undefined {
  const reason = skipWithout(program);
  if (reason === false) return programPath(program);
  test.skip(reason);
  return undefined;
}

/** The same for the `skip` option of a whole suite: false when the program is there, else why its tests are skipped. */
export function skipWithout(program: string): string | false {
  if (programPath(program) !== undefined) return false;
  if (process.env['FUNKNODE_PEERS'] === 'required') throw new Error(`the peer ${program} is not installed`);
  return `${program} is not installed`;
}

/** Where a program is found along PATH. */
export function programPath(name: string): string | undefined {
  const folders = [...(process.env['PATH'] ?? '').split(delimiter), '/usr/sbin', '/sbin'];
  return folders.map((folder) => join(folder, name)).find(isExecutable);
}

/** Runs a program to its end; rejects when it fails or takes too long. */
export async function runProgram(name: string, args: readonly string[], timeoutMs = 60_000): Promise<string> {
  const { stdout } = await execFileAsync(programPath(name) ?? name, [...args], { timeout: timeoutMs });
  return stdout;
}

/** A program that runs beside the test; its output is kept by lines. */
export class PeerProcess {
  readonly lines: string[] = [];
  readonly #child: ChildProcess;
  readonly #ended: Promise<void>;
  #hasEnded = false;

  constructor(name: string, args: readonly string[], options: { readonly cwd?: string } = {}) {
    const child = spawn(programPath(name) ?? name, [...args], { stdio: ['ignore', 'pipe', 'pipe'], ...options });
    this.#child = child;
    this.#ended = new Promise((resolve) => {
      const end = (): void => {
        this.#hasEnded = true;
        resolve();
      };
      child.once('close', end);
      child.once('error', (error) => {
        this.lines.push(`could not be started: ${error.message}`);
        end();
      });
    });
    for (const stream of [child.stdout, child.stderr]) {
      let rest = '';
      stream?.setEncoding('utf8').on('data', (text: string) => {
        const parts = (rest + text).split('\n');
        rest = parts.pop() ?? '';
        this.lines.push(...parts);
      });
    }
  }

  /** Once true, `lines` has all that it said. */
  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /** Sends the signal and waits for the end; a program that does not obey within five seconds is killed. */
  async stop(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    if (this.hasEnded) return;
    this.#child.kill(signal);
    const killer = setTimeout(() => this.#child.kill('SIGKILL'), 5_000);
    await this.#ended;
    clearTimeout(killer);
  }

  /** Stops and continues the whole process, as an operator would with SIGSTOP and SIGCONT. */
  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#child.kill(signal);
  }
}

export async function pause(ms: number): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, ms));
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    // Not there, or not ours to run: both mean that it cannot be a peer.
    return false;
  }
}

/**
 * Runs a check that depends on a Serf query reaching every member, up to three times. A query spreads only by gossip,
 * which occasionally misses a member in a cluster of five or more. Key operations are idempotent queries.
 */
export async function withQueryRetries<T>(check: () => Promise<T>): Promise<T> {
  const retry = (): Promise<T> => check();
  return await check().catch(retry).catch(retry);
}
