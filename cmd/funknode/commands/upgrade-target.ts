/**
 * Finds the process that `--signal-upgrade` can safely signal. The PID in a lock file is not sufficient on its own. It
 * is valid only in the PID namespace of the process that wrote it, and that process may be an application or an offline
 * command, which SIGUSR2 would kill.
 */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { constants } from 'node:os';

export type UpgradeTarget = { readonly pid: number } | { readonly problem: string };

/** Matches the symlink that npm installs, or the file that it points to. */
const PROGRAM = /(?:^|\/)funknode(?:\/(?:start|main)\.js)?$/;
const PROCESS_NOT_VISIBLE =
  'its process is not visible from here: run this command in the same container as the node, and as the same user';

/** Finds the process that holds `lockFile`, which must be locked. `recordedPid` is the PID stored in that file. */
export function findUpgradeTarget(lockFile: string, recordedPid: number): UpgradeTarget {
  if (process.platform !== 'linux') {
    // Other operating systems do not have PID namespaces.
    const command = execFileSync('ps', ['-ww', '-o', 'command=', '-p', String(recordedPid)], { encoding: 'utf8' });
    return programProblem(recordedPid, command.trim().split(' ')) ?? { pid: recordedPid };
  }
  // If /proc was mounted from an outer namespace, its PIDs differ from the ones that this process uses.
  if (readNamespacePids('self').join() !== String(process.pid)) return { problem: PROCESS_NOT_VISIBLE };
  const pid = readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .find((name) => readNamespacePids(name).at(-1) === recordedPid && hasOpen(name, lockFile));
  if (pid === undefined) return { problem: PROCESS_NOT_VISIBLE };
  return (
    programProblem(Number(pid), readProc(pid, 'cmdline').split('\0')) ?? handlerProblem(pid) ?? { pid: Number(pid) }
  );
}

function programProblem(pid: number, [executable = '', ...words]: readonly string[]): UpgradeTarget | undefined {
  const script = words.find((word) => !word.startsWith('-')) ?? '';
  if (PROGRAM.test(script) || PROGRAM.test(executable)) return undefined;
  return {
    problem: `process ${pid} is not the funknode program; an application that embeds a node must be restarted manually`,
  };
}

function handlerProblem(pid: string): UpgradeTarget | undefined {
  const caught = BigInt(`0x${statusField(pid, 'SigCgt') ?? '0'}`);
  if (((caught >> BigInt(constants.signals.SIGUSR2 - 1)) & 1n) === 1n) return undefined;
  return {
    problem: `process ${pid} cannot accept the request now: it is starting, has already been signalled, or is an offline command`,
  };
}

/**
 * Returns a process's PID in each namespace, from the namespace that /proc belongs to down to the process's own. The
 * list is empty if the process has exited.
 */
function readNamespacePids(pid: string): readonly number[] {
  return (statusField(pid, 'NSpid') ?? statusField(pid, 'Pid'))?.split(/\s+/).map(Number) ?? [];
}

function statusField(pid: string, name: string): string | undefined {
  return new RegExp(`^${name}:\\s*(.*)$`, 'm').exec(readProc(pid, 'status'))?.[1];
}

function hasOpen(pid: string, path: string): boolean {
  const wanted = statSync(path, { bigint: true });
  const isWanted = (fd: string): boolean => {
    const found = unlessGone(() => statSync(`/proc/${pid}/fd/${fd}`, { bigint: true }));
    return found?.dev === wanted.dev && found.ino === wanted.ino;
  };
  return unlessGone(() => readdirSync(`/proc/${pid}/fd`))?.some(isWanted) === true;
}

function readProc(pid: string, name: string): string {
  return unlessGone(() => readFileSync(`/proc/${pid}/${name}`, 'utf8')) ?? '';
}

/** Returns undefined if the process or its descriptor is gone, or belongs to another user. */
function unlessGone<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
