/**
 * Removes the processes and network namespaces that test files leave behind, however the file or the runner ends.
 *
 * Each file's process marks itself by setting its soft limit on file locks, which Linux no longer enforces, to a number
 * that identifies the run and the file. Every descendant inherits the limit, even one with its own session, environment
 * or user, and setting it does not need root. Other systems rely on the signal handlers in `spawned-process.ts`.
 *
 * Run as a program, this module waits until the runner has exited, and then removes what is left of the whole run.
 */
import { spawn, spawnSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';

const RUN_VARIABLE = 'FUNK_TEST_RUN';
/** Process IDs are smaller than this. A mark is the run's number times this, plus the ID of the file's process. */
const PIDS = 2 ** 22;
/** How often the runner looks for orphans. One that shares a file's output would keep the runner waiting. */
const SWEEP_MS = 5_000;
/** The time that the files have to remove their temporary directories after the runner has exited. */
const GRACE_MS = 2_000;
const KILL_MS_MAX = 10_000;
const POLL_MS = 20;
const NAMESPACES = '/run/netns';
const PROGRAM: string = fileURLToPath(import.meta.url);

/** Selects processes by the ID of the file's process that they descend from, which is 0 until it has marked itself. */
type Selector = (owner: number, pid: number) => boolean;

/** Called once by the runner, before it starts any file. */
export function startCleanup(): void {
  if (process.platform !== 'linux') return;
  process.env[RUN_VARIABLE] = String(randomInt(1, 2 ** 28));
  // It has its own session, so that a signal to the runner's process group does not reach it.
  const cleaner = spawn(process.execPath, [PROGRAM, String(process.pid)], {
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  cleaner.unref();
  (cleaner.stdin as Socket).unref();
  markProcess(0);
  setInterval(() => void removeAll((owner) => owner !== 0 && !existsSync(`/proc/${owner}`)), SWEEP_MS).unref();
}

/** Marks this process and its future descendants. Without `prlimit`, nothing is marked and nothing is killed. */
export function markProcess(owner: number): void {
  const run = process.env[RUN_VARIABLE];
  if (run === undefined) return;
  spawnSync('prlimit', [`--pid=${process.pid}`, `--locks=${Number(run) * PIDS + owner}:`], { stdio: 'ignore' });
}

/** Kills the file's process if it is still running, and removes everything that it has left behind. */
export async function removeLeftoversOf(filePid: number): Promise<void> {
  if (process.platform === 'linux') await removeAll((owner) => owner === filePid);
}

/** Removes the tests' network namespaces whose names contain the ID of a process that is not running. */
export function removeAbandonedNamespaces(): void {
  if (process.getuid?.() !== 0 || !existsSync(NAMESPACES)) return;
  for (const name of readdirSync(NAMESPACES)) {
    const pid = /^(?:funk|fnex)(\d+)-/.exec(name)?.[1];
    if (pid !== undefined && !isRunning(pid)) spawnSync('ip', ['netns', 'delete', name], { stdio: 'ignore' });
  }
}

async function removeAll(isSelected: Selector): Promise<void> {
  const deadline = performance.now() + KILL_MS_MAX;
  // A process may start another one before it is killed.
  while (signalAll(isSelected, 'SIGKILL') > 0 && performance.now() < deadline) await sleep(POLL_MS);
  removeAbandonedNamespaces();
}

/** Returns the number of this run's processes that were signaled. */
function signalAll(isSelected: Selector, signal: NodeJS.Signals | 0): number {
  let count = 0;
  for (const pid of readdirSync('/proc').filter((name) => /^\d+$/.test(name))) {
    const mark = Number(/^Max file locks +(\d+)/m.exec(readOrEmpty(`/proc/${pid}/limits`))?.[1]);
    const isOurs = Math.floor(mark / PIDS) === Number(process.env[RUN_VARIABLE]);
    if (!isOurs || !isSelected(mark % PIDS, Number(pid)) || !isRunning(pid)) continue;
    try {
      process.kill(Number(pid), signal);
      count += 1;
    } catch {
      // The process has just exited.
    }
  }
  return count;
}

/** A zombie is not running. In a container, it may never be reaped. */
function isRunning(pid: string): boolean {
  return /^State:\s+[^ZX\s]/m.test(readOrEmpty(`/proc/${pid}/status`));
}

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return ''; // The process has exited.
  }
}

async function cleanUpAfterRunner(runner: number): Promise<void> {
  await new Promise((resolve) => {
    process.stdin.resume().on('close', resolve);
  });
  const isFile: Selector = (owner, pid) => owner === pid;
  const deadline = performance.now() + GRACE_MS;
  signalAll(isFile, 'SIGTERM');
  while (signalAll(isFile, 0) > 0 && performance.now() < deadline) await sleep(POLL_MS);
  // Node.js closes the pipe shortly before it exits, and the runner must still deliver its exit code.
  await removeAll((_owner, pid) => pid !== runner);
}

if (process.argv[1] === PROGRAM) void cleanUpAfterRunner(Number(process.argv[2]));
