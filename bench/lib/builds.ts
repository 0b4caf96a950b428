/** Runs a benchmark for this build and then, if the `BESIDE` variable names another build's program, for that one. */
import { killAll } from './program.ts';
import { print } from './report.ts';

/** `run` receives the path of the other build's program, or undefined for this build. */
export async function forEachBuild(run: (main: string | undefined) => Promise<void>): Promise<void> {
  const beside = process.env['BESIDE'];
  for (const main of beside === undefined ? [undefined] : [undefined, beside]) {
    if (beside !== undefined) print(`## ${main ?? 'this build'}`);
    await run(main);
    await killAll();
  }
}
