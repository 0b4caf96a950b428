/** Stops programs that follow docs/guides/start-and-stop.md as Docker does: with SIGTERM, and SIGKILL 10 s later. */
import { fileURLToPath } from 'node:url';
import type { NodeOptions } from '../../src/index.ts';
import { SpawnedProcess } from '../support/spawned-process.ts';
import type { Build } from './build.ts';

const PROGRAM: string = fileURLToPath(new URL('programs/stopping.js', import.meta.url));
const KILL_AFTER_MS = 10_000;

/** The line that each program must print before it ends. `programs/stopping.ts` describes the programs. */
export const STOP_CASES = {
  standby: 'exited with 0',
  'ended-timer': 'exited with 0',
  'retrying-loop': 'cleaned up',
  'long-job': 'released',
  'sleeping-singleton': 'released',
  'awaited-loop': 'cleaned up',
  'awaited-loop-with-job': 'cleaned up',
  'awaited-lock-loop': 'cleaned up',
  'caught-timer': 'exited with 0',
  'late-put-in-route': 'responded with FUNK_COORDINATION_CLOSED',
  'late-lock-in-route': 'responded with FUNK_COORDINATION_CLOSED',
  'test-cluster': 'rejected with FUNK_COORDINATION_CLOSED',
  'closed-loop': 'cleaned up',
  'awaited-late-locks': 'cleaned up',
  'bounded-retries': 'cleaned up',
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
  program.signal('SIGTERM');
  const line = STOP_CASES[name];
  const printed = program.waitUntil(line, () => program.out.includes(line) || undefined, KILL_AFTER_MS);
  if (await printed.catch(() => false)) return Math.round(performance.now() - startedAt);
  if (program.isRunning || program.exit?.signal === 'SIGKILL') return 'was killed';
  return `ended with ${/^\w*Error\b.*/m.exec(program.err)?.[0] ?? program.out.trim().split('\n').at(-1)}`;
}
