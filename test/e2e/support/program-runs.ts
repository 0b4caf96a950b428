/**
 * Runs `funknode` and `funkctl` to completion and returns their output. They run in a separate process, except that
 * `funknodeInProcess` and `funkctlInProcess` run them in this process, which is faster.
 */
import { execFile } from 'node:child_process';
import { HostedProgram } from '../../tools/hosted-program.ts';
import { FUNKCTL, MAIN, type NodeProcess, START } from './node-process.ts';

export interface ProgramEnd {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

export function funknode(...words: readonly string[]): Promise<ProgramEnd> {
  return started(START, words);
}

/** Runs `funkctl` against the given node. */
export async function funkctl(node: NodeProcess, ...words: readonly string[]): Promise<ProgramEnd> {
  return started(FUNKCTL, ['--endpoint', await node.endpoint('ep.clusterfunk.management'), ...words]);
}

/** Runs `funknode` in this process. Use it for commands that another test already runs in a separate process. */
export function funknodeInProcess(...words: readonly string[]): Promise<ProgramEnd> {
  return runInProcess(hostedFunknode, words);
}

export async function funkctlInProcess(node: NodeProcess, ...words: readonly string[]): Promise<ProgramEnd> {
  return runInProcess(hostedFunkctl, ['--endpoint', await node.endpoint('ep.clusterfunk.management'), ...words]);
}

/** Sends SIGKILL and waits for the process to exit. */
export async function kill(node: NodeProcess): Promise<void> {
  node.signal('SIGKILL');
  await node.ended;
}

const hostedFunknode = new HostedProgram(MAIN);
const hostedFunkctl = new HostedProgram(FUNKCTL);

async function runInProcess(program: HostedProgram, words: readonly string[]): Promise<ProgramEnd> {
  const { code, out, err } = await program.run(words);
  return { code: Number(code), stdout: out, stderr: err };
}

/** Runs a program in a separate process. */
export function started(program: string, words: readonly string[]): Promise<ProgramEnd> {
  return new Promise((resolve) => {
    execFile(process.execPath, [program, ...words], { timeout: 60_000 }, (error, stdout, stderr) => {
      resolve({ code: error === null ? 0 : Number(error.code), stdout, stderr });
    });
  });
}
