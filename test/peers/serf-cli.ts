/**
 * Runs the stock `serf` CLI against an agent or a funknode, and normalizes the parts of its output that may differ
 * between the two.
 */
import { execFile } from 'node:child_process';
import { programPath } from './peer.ts';

export interface CliResult {
  readonly exitCode: number;
  /** The combined stdout and stderr, as a terminal shows them. */
  readonly text: string;
}

/** Runs a command until it exits. After `timeoutMs`, it interrupts the command, as an operator would stop a monitor. */
export function serfCli(rpc: string, args: readonly string[], timeoutMs = 60_000): Promise<CliResult> {
  const [command = '', ...rest] = args;
  return new Promise((resolve) => {
    const options = { timeout: timeoutMs, killSignal: 'SIGINT' as const };
    execFile(
      programPath('serf') ?? 'serf',
      [command, `-rpc-addr=${rpc}`, ...rest],
      options,
      (error, stdout, stderr) => {
        const code = error === null ? 0 : typeof error.code === 'number' ? error.code : -1;
        resolve({ exitCode: code, text: stdout + stderr });
      },
    );
  });
}

/** A function that removes the parts of an output that may differ between the two programs. */
export type Normalize = (text: string) => unknown;

export const exactly: Normalize = (text) => text;

/** Sorts the lines, because responses arrive in any order. */
export const inAnyOrder: Normalize = (text) => text.split('\n').sort();

/** Sorts the rows and their tags, which Go prints in hash order. */
export const memberRows: Normalize = (text) =>
  text
    .split('\n')
    .map((line) =>
      line
        .trim()
        .split(/ {2,}/)
        .map((cell) => (cell.includes('=') ? cell.split(',').sort().join(',') : cell))
        .join(' | '),
    )
    .sort();

/** Parses JSON and ignores the order of its lists. */
export const jsonInAnyOrder: Normalize = (text) => sorted(JSON.parse(text));

/** Matches per-process statistics, which both programs print but with different values. */
const PER_PROCESS_STATS =
  /^\t(arch|cpu_count|goroutines|max_procs|os|version|name|\w+_time|\w+_queue|health_score|coordinate_resets) = .*$/;

/**
 * Keeps the sections and field names, which must match an agent's, and removes the tags, which are specific to the
 * node.
 */
export const infoShape: Normalize = (text) =>
  text
    .replace(/^tags:\n(?:\t.*\n)*/m, 'tags:\n')
    .split('\n')
    .map((line) => line.replace(PER_PROCESS_STATS, '\t$1 = *'));

/** Removes durations. */
export const withoutDurations: Normalize = (text) => text.replace(/\d+\.\d+/g, '*');

/** Keeps only the first line, because the rest is an error message whose wording depends on the program. */
export const firstLine: Normalize = (text) => text.split('\n')[0];

/**
 * Extracts the user events and queries from monitor output. Each is a block whose lines Go prints in hash order. An
 * agent delays member events and coalescible events for seconds, so the order of the blocks also varies.
 */
export function monitoredEvents(text: string): readonly string[] {
  const blocks = [...text.matchAll(/^Event Info:\n((?:\t.*\n)*)/gm)].map(([, block = '']) => block);
  return blocks
    .filter((block) => !block.includes('Event: "member-'))
    .map((block) => block.split('\n').sort().join('\n'))
    .sort();
}

/** Normalizes the errors from members that have no keys, because an agent stops after reporting only some of them. */
export const noKeyring: Normalize = (text) => [
  text.replace(/^failed:.*\n/gm, '').replace(/\d\//, '*/'),
  /^failed: +\w+ +Keyring is empty \(encryption not enabled\)$/m.test(text),
];

function sorted(value: unknown): unknown {
  if (Array.isArray(value)) {
    const texts = value.map(sorted).map((item) => JSON.stringify(item));
    return texts.sort().map((text): unknown => JSON.parse(text));
  }
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(
    Object.entries(value)
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([key, item]) => [key, sorted(item)]),
  );
}
