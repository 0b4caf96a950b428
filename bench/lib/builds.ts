/** Runs a benchmark for this build and, if the `BESIDE` variable names another build's program, for that one. */
import { killAll } from './program.ts';
import { print } from './report.ts';

const BESIDE: string | undefined = process.env['BESIDE'];

/** Returns undefined for this build, followed by the path of the other build's program. */
export function listBuilds(): (string | undefined)[] {
  return BESIDE === undefined ? [undefined] : [undefined, BESIDE];
}

export function printBuild(main: string | undefined): void {
  if (BESIDE !== undefined) print(`## ${main ?? 'this build'}`);
}

export async function forEachBuild(run: (main: string | undefined) => Promise<void>): Promise<void> {
  for (const main of listBuilds()) {
    printBuild(main);
    await run(main);
    await killAll();
  }
}
