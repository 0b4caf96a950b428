/**
 * Handles stop signals. The first one starts a graceful stop, and a later one exits immediately. SIGHUP is a stop
 * signal only if the terminal was closed; otherwise it requests a reload. Windows has no SIGTERM, so the IPC message
 * `shutdown`, which pm2 sends there, has the same effect.
 */
import { constants } from 'node:os';
import { isatty } from 'node:tty';
import { canSendSignals, type StopSignal, stopSignals } from '../../src/io/platform/signals.ts';

/**
 * Signals that arrive within this time after the first one are ignored. Under npm, a single Ctrl-C is delivered twice:
 * once by npm and once by the terminal.
 */
const DUPLICATE_SIGNAL_MS = 1000;
const STDERR = 2;
const HAD_TERMINAL: boolean = isatty(STDERR);

/** Returns true if the program was started in a terminal that has since been closed. */
export function hasLostTerminal(): boolean {
  return HAD_TERMINAL && !isatty(STDERR);
}

/** Returns true if a SIGHUP received now means that the terminal was closed. */
export function isHangUp(): boolean {
  return !canSendSignals() || hasLostTerminal();
}

/**
 * Resolves with the first stop signal. A later signal calls `exitImmediately` with 128 plus the signal number. The
 * listeners are never removed, so that a delayed signal forwarded by npm does not kill the process.
 */
export function listenForStop(
  source: NodeJS.EventEmitter,
  now: () => number,
  exitImmediately: (code: number) => void,
  hasHungUp: () => boolean = isHangUp,
): Promise<StopSignal | 'shutdown'> {
  let requestedAt: number | undefined;
  return new Promise((resolve) => {
    source.on('message', (message) => {
      if (message !== 'shutdown') return;
      requestedAt ??= now();
      resolve(message);
    });
    for (const signal of stopSignals()) {
      source.on(signal, () => {
        if (signal === 'SIGHUP' && !hasHungUp()) return;
        if (requestedAt === undefined) {
          requestedAt = now();
          resolve(signal);
        } else if (now() - requestedAt >= DUPLICATE_SIGNAL_MS) exitImmediately(128 + constants.signals[signal]);
      });
    }
  });
}
