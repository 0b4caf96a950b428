/** Runs event handler and check commands with `/bin/sh -c`, or with `cmd.exe` on Windows. */
import { type ChildProcess, execFile, type SpawnOptions, spawn } from 'node:child_process';
import { win32 } from 'node:path';
import { SECRET_VARIABLE } from '../cluster-secret.ts';
import { ignoring } from './system-error.ts';

/** With these variables, a command could report to systemd in the node's name (sd_notify(3)). */
const WITHOUT_SYSTEMD = { NOTIFY_SOCKET: undefined, WATCHDOG_USEC: undefined, WATCHDOG_PID: undefined };

/**
 * Starts a command in a shell. Like `spawn`, it throws or emits `error` if the shell cannot be started. Only `/bin/sh`
 * gets the `parameters`, from `$1` onward.
 */
export function spawnShell(
  command: string,
  options: Pick<SpawnOptions, 'env' | 'stdio'>,
  parameters: readonly string[] = [],
): ChildProcess {
  // Commands never get the cluster's secret. On Windows, the variable's name can have any case.
  const inherited = Object.entries(options.env ?? process.env).filter(
    ([name]) => name.toUpperCase() !== SECRET_VARIABLE,
  );
  const env = { ...Object.fromEntries(inherited), ...WITHOUT_SYSTEMD };
  if (process.platform === 'win32') return spawn(command, { ...options, env, shell: true, windowsHide: true });
  // The shell leads a new process group, so that its children can be killed with it.
  return spawn('/bin/sh', ['-c', command, '/bin/sh', ...parameters], { ...options, env, detached: true });
}

/** Returns the variables whose values the shell would parse as part of the command. Only `cmd.exe` does that. */
export function expandedVariables(command: string): string[] {
  if (process.platform !== 'win32') return [];
  return [...command.toUpperCase().matchAll(/%(\w+)(?=[%:])/g)].map(([, name]) => name as string);
}

/**
 * Kills a shell created by {@link spawnShell} and the processes that it started. Returns the error if the kill fails.
 * The system reports EPERM for another user's processes, and macOS also reports it for a group whose processes have
 * just exited.
 */
export function killShell(shell: ChildProcess): Error | undefined {
  const { pid } = shell;
  if (pid === undefined) return undefined;
  if (process.platform !== 'win32') return killGroup(pid);
  // Windows has no process groups to kill, and may have reused the PID of a shell that has exited.
  if (shell.exitCode !== null || shell.signalCode !== null) return undefined;
  const taskkill = win32.join(process.env['SystemRoot'] ?? 'C:\\Windows', 'System32', 'taskkill.exe');
  // If taskkill fails, at least kill the shell itself.
  execFile(taskkill, ['/pid', String(pid), '/t', '/f'], { windowsHide: true }, () => shell.kill());
  return undefined;
}

function killGroup(pid: number): Error | undefined {
  try {
    ignoring(['ESRCH'], () => process.kill(-pid, 'SIGKILL'));
    return undefined;
  } catch (error) {
    return error as Error;
  }
}
