/** Stops programs that were written for released versions as Docker does: with SIGTERM, and SIGKILL 10 s later. */
import { fileURLToPath } from 'node:url';
import type { NodeOptions } from '../../src/index.ts';
import { SpawnedProcess } from '../support/spawned-process.ts';
import { until } from '../support/until.ts';
import type { Build } from './build.ts';

const PROGRAM: string = fileURLToPath(new URL('programs/stopping.js', import.meta.url));
const KILL_AFTER_MS = 10_000;

/** The line that each program must print before it ends. */
export const STOP_CASES = {
  'election-loop': 'cleaned up',
  'retrying-loop': 'cleaned up',
  'polling-loop': 'cleaned up',
  'awaited-loop': 'cleaned up',
  'counting-timer': 'cleaned up',
  'long-job': 'released',
  'sleeping-singleton': 'released',
} as const;
export type StopCase = keyof typeof STOP_CASES;

/** Resolves with the time from SIGTERM to the expected line, or with a description of the failure. */
export async function measureStop(
  { root }: Build,
  name: StopCase,
  options: NodeOptions = { inMemory: true },
): Promise<number | string> {
  await using program = new SpawnedProcess(process.execPath, [PROGRAM, root, name, JSON.stringify(options)]);
  await program.waitUntil('running', () => /^running$/m.exec(program.out) ?? undefined);
  const startedAt = performance.now();
  const elapsedMs = (): number => Math.round(performance.now() - startedAt);
  const hasPrinted = (): boolean => program.out.includes(STOP_CASES[name]);
  program.signal('SIGTERM');
  await until(
    'the program has stopped',
    () => hasPrinted() || !program.isRunning || elapsedMs() >= KILL_AFTER_MS,
    2 * KILL_AFTER_MS,
  );
  if (!program.isRunning) await program.ended;
  if (hasPrinted()) return elapsedMs();
  return program.isRunning ? 'was killed' : `crashed with ${/^\w*Error\b.*/m.exec(program.err)?.[0]}`;
}
