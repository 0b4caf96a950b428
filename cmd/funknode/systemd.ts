/**
 * Notifies systemd of the node's readiness and state, and sends watchdog pings from its event loop. Node.js cannot open
 * systemd's notification socket, so this runs `systemd-notify`, which requires `NotifyAccess=all` in the unit.
 */
import { execFile } from 'node:child_process';
import type { FunkNode, NodeEvent } from '../../src/index.ts';

/** With two pings per watchdog timeout, a ping can be a full interval late before systemd kills the process. */
const PINGS_PER_TIMEOUT = 2;
/** How long a state must last before it is reported. An election passes through several short-lived states. */
const SETTLED_MS = 500;
const REPORTED_EVENTS: ReadonlySet<NodeEvent['kind']> = new Set<NodeEvent['kind']>(['stateChanged', 'leaderChanged']);

export interface SystemdDependencies {
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly pid: number;
  /** Sends lines such as `READY=1`. */
  readonly send: (lines: readonly string[]) => void;
}

/**
 * Starts notifying systemd. Call it once the node is running, and call the returned function when the node starts to
 * stop.
 */
export function notifySystemd(
  node: Pick<FunkNode, 'view' | 'subscribe'>,
  { environment, pid, send }: SystemdDependencies,
): () => void {
  if (environment['NOTIFY_SOCKET'] === undefined) return () => undefined;
  send(['READY=1', formatStatus(node)]);
  let timer: NodeJS.Timeout | undefined;
  const unsubscribe = node.subscribe(({ kind }) => {
    if (!REPORTED_EVENTS.has(kind)) return;
    clearTimeout(timer);
    timer = setTimeout(() => send([formatStatus(node)]), SETTLED_MS).unref();
  });
  const limitMs = Number(environment['WATCHDOG_USEC'] ?? 0) / 1_000;
  const isForUs = (environment['WATCHDOG_PID'] ?? String(pid)) === String(pid);
  const pings =
    limitMs > 0 && isForUs ? setInterval(() => send(['WATCHDOG=1']), limitMs / PINGS_PER_TIMEOUT).unref() : undefined;
  return () => {
    unsubscribe();
    clearTimeout(timer);
    clearInterval(pings);
    send(['STOPPING=1', 'STATUS=Leaving the cluster']);
  };
}

/**
 * Returns a function that runs `systemd-notify`. `onFailed` is called only for the first failure, because every call
 * fails if the program is missing.
 */
export function systemdSender(onFailed: (reason: string) => void): SystemdDependencies['send'] {
  let hasFailed = false;
  return (lines) => {
    // The other variables may contain secrets.
    const env = { PATH: process.env['PATH'], NOTIFY_SOCKET: process.env['NOTIFY_SOCKET'] };
    execFile('systemd-notify', lines, { env }, (error) => {
      if (error === null || hasFailed) return;
      hasFailed = true;
      onFailed(error.message);
    });
  };
}

function formatStatus(node: Pick<FunkNode, 'view'>): string {
  const { state, leader, id } = node.view();
  if (leader === undefined) return `STATUS=${state}, no leader`;
  return `STATUS=${state}, ${leader === id ? 'this node is the leader' : `the leader is ${leader}`}`;
}
