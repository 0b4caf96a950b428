/**
 * Helpers for running real third-party programs as peers in tests. If a program is missing, its tests are skipped with
 * a message. With FUNKNODE_PEERS=required, they fail instead.
 */
import { execFile } from 'node:child_process';
import { accessSync, constants } from 'node:fs';
import { delimiter, join } from 'node:path';
import type { TestContext } from 'node:test';
import { promisify } from 'node:util';
import { type ProcessOptions, SpawnedProcess } from '../support/spawned-process.ts';

const execFileAsync = promisify(execFile);

/**
 * Returns the path of a program on `PATH`. If the program is missing, it skips the test and returns undefined. With
 * `FUNKNODE_PEERS=required` it fails the test instead, so that a machine that should have every peer cannot pass by
 * having none.
 */
export function peerOrSkip(test: TestContext, program: string): string | undefined {
  const reason = skipWithout(program);
  if (reason === false) return programPath(program);
  test.skip(reason);
  return undefined;
}

/**
 * Returns a value for a suite's `skip` option, which is false if the program is installed and the reason for skipping
 * otherwise.
 */
export function skipWithout(program: string): string | false {
  if (programPath(program) !== undefined) return false;
  if (process.env['FUNKNODE_PEERS'] === 'required') throw new Error(`the peer ${program} is not installed`);
  return `${program} is not installed`;
}

/** Looks up a program on PATH. */
export function programPath(name: string): string | undefined {
  const folders = [...(process.env['PATH'] ?? '').split(delimiter), '/usr/sbin', '/sbin'];
  return folders.map((folder) => join(folder, name)).find(isExecutable);
}

/** Runs a program to completion, and rejects if it fails or times out. */
export async function runProgram(name: string, args: readonly string[], timeoutMs = 60_000): Promise<string> {
  const { stdout } = await execFileAsync(programPath(name) ?? name, [...args], { timeout: timeoutMs });
  return stdout;
}

/** A program that runs alongside the test. Its output is collected line by line. */
export class PeerProcess extends SpawnedProcess {
  readonly lines: string[] = [];

  constructor(name: string, args: readonly string[], options: ProcessOptions = {}) {
    super(programPath(name) ?? name, args, options);
    this.onLine((line) => this.lines.push(line));
  }

  /** Whether the program has exited. Once this is true, `lines` contains all of its output. */
  get hasEnded(): boolean {
    return !this.isRunning;
  }

  /**
   * Sends the signal and waits for the program to exit. The program is killed if it has not exited within five seconds.
   */
  async stop(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    this.signal(signal);
    await this.endedOrKilled(5_000);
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
    // The file is missing or not executable. Either way, it cannot be used as a peer.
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
