/**
 * Runs a command with pipes as its standard streams. Node.js gives a child process sockets instead, and Linux cannot
 * open those as `/dev/stdin` or `/dev/stdout`. Only a shell can create pipes, so there, `cat` relays the streams.
 */
import type { ChildProcess, ChildProcessWithoutNullStreams } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import type { Socket } from 'node:net';
import { spawnShell } from './shell.ts';

/** How long to read the output after the shell has exited, if a background process keeps that output open. */
const OUTPUT_WAIT_MS = 50;
const STATUS_DIGITS = 3;
/**
 * The relay outlives the command if that leaves a process in the background. The command's status and a random marker
 * therefore follow its output. `command -p` finds `cat` whatever `PATH` is.
 */
const RELAY = `{ command -p cat | /bin/sh -c "$1" 2>&1; printf '%0${STATUS_DIGITS}d%s' $? "$2"; } | command -p cat`;

export interface PipedShellOptions {
  readonly env: NodeJS.ProcessEnv;
  readonly input: string | Uint8Array;
  /** Receives both stdout and stderr. */
  readonly onOutput: (bytes: Buffer) => void;
  /** Called once, after the last output, unless the shell could not be started. */
  readonly onExit: (code: number | null, signal: NodeJS.Signals | null) => void;
}

/** Like `spawn`, it throws or emits `error` if the shell cannot be started. */
export function spawnPipedShell(command: string, { env, input, onOutput, onExit }: PipedShellOptions): ChildProcess {
  const marker = randomBytes(16).toString('hex');
  const isRelayed = process.platform === 'linux';
  const child = isRelayed ? spawnShell(RELAY, { env }, [command, marker]) : spawnShell(command, { env });
  if (child.pid === undefined) return child;
  const { stdin, stdout, stderr } = child as ChildProcessWithoutNullStreams;
  /** The end of the output so far, which may be the start of the status. */
  let held: Buffer = Buffer.alloc(0);
  let isOver = false;
  const finish: PipedShellOptions['onExit'] = (code, signal) => {
    if (isOver) return;
    isOver = true;
    // Further output is read and discarded, because closing the pipe would kill its writer with SIGPIPE.
    for (const stream of [stdout, stderr]) (stream as Socket).removeAllListeners('data').resume().unref();
    child.unref();
    onOutput(held);
    onExit(code, signal);
  };
  const onRelayed = (bytes: Buffer): void => {
    const all = Buffer.concat([held, bytes]);
    const markerAt = all.indexOf(marker);
    const end = Math.max(0, (markerAt === -1 ? all.length - marker.length : markerAt) - STATUS_DIGITS);
    onOutput(all.subarray(0, end));
    held = all.subarray(markerAt === -1 ? end : all.length);
    if (markerAt !== -1) finish(Number(all.toString('latin1', end, markerAt)), null);
  };
  stdout.on('data', isRelayed ? onRelayed : onOutput);
  stderr.on('data', onOutput);
  // The command might not read its input.
  stdin.on('error', () => undefined).end(input);
  child.once('exit', (code, signal) => isOver || afterOutput(child, () => finish(code, signal)));
  return child;
}

/** Calls `done` once everything that an exited shell has written has been read. */
function afterOutput(shell: ChildProcess, done: () => void): void {
  const finish = (): void => {
    clearTimeout(timer);
    shell.off('close', finish);
    // Timers run before I/O, so after a stall the output may still be in the pipe.
    setImmediate(done);
  };
  const timer = setTimeout(finish, OUTPUT_WAIT_MS);
  shell.once('close', finish);
}
