/** Runs event handler and check commands with `/bin/sh -c`, or with `cmd.exe` on Windows. */
import { type ChildProcess, execFile, type SpawnOptions, spawn } from 'node:child_process';
import { win32 } from 'node:path';
import { ignoring } from './system-error.ts';

/** With these variables, a command could report to systemd in the node's name (sd_notify(3)). */
const WITHOUT_SYSTEMD = { NOTIFY_SOCKET: undefined, WATCHDOG_USEC: undefined, WATCHDOG_PID: undefined };

/**
 * Starts a command in a shell. Like `spawn`, it throws or emits `error` if the shell cannot be started. Only `/bin/sh`
 * gets the `parameters`, from `$1` onward.
 */
export function spawnShell(
  command: string,
  options: Pick<SpawnOptions, 'stdio'> & { readonly env: NodeJS.ProcessEnv },
  parameters: readonly string[] = [],
): ChildProcess {
  const env = { ...options.env, ...WITHOUT_SYSTEMD };
  if (process.platform === 'win32') return spawn(command, { ...options, env, shell: true, windowsHide: true });
  // The shell leads a new process group, so that its children can be killed with it.
  return spawn('/bin/sh', ['-c', command, '/bin/sh', ...parameters], { ...options, env, detached: true });
}

/**
 * Returns a variable's value that is safe to pass to a command, although anyone can choose the text. `cmd.exe` expands
 * `%NAME%` before it parses a line, also in a batch file, and even a space or `=` can then start another command. On
 * Windows, every character that could have a meaning there becomes an escape such as `\u0026`.
 */
export function inertValue(text: string): string {
  if (process.platform !== 'win32') return text;
  return text.replace(/[^\p{L}\p{N}\p{M}_.:/+-]/gu, (character) =>
    character.replace(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`),
  );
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
  execFile(taskkill, ['/pid', String(pid), '/t', '/f'], { env: {}, windowsHide: true }, () => shell.kill());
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
