/**
 * The signals that a process can receive. On Windows, libuv emulates some for console events; SIGTERM and SIGUSR2 never
 * arrive.
 */

export type StopSignal = 'SIGTERM' | 'SIGINT' | 'SIGHUP' | 'SIGBREAK';

/**
 * Returns the signals that can stop a process. SIGBREAK is Ctrl-Break. SIGHUP stops a process only if its terminal was
 * closed.
 */
export function stopSignals(): readonly StopSignal[] {
  return process.platform === 'win32' ? ['SIGTERM', 'SIGINT', 'SIGHUP', 'SIGBREAK'] : ['SIGTERM', 'SIGINT', 'SIGHUP'];
}

/**
 * Returns false on Windows, where `process.kill` terminates the target regardless of the signal, and SIGHUP always
 * means that the console is closing.
 */
export function canSendSignals(): boolean {
  return process.platform !== 'win32';
}
