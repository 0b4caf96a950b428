/**
 * Turns the runner's argument `--tests=real` into `FUNKNODE_TESTS=real`, because npm scripts cannot set a variable on
 * Windows. The runner imports this module before `test/budget.ts`, which reads the variable.
 */
const OPTION = '--tests=';

const selection: string | undefined = process.argv.findLast((argument) => argument.startsWith(OPTION));
if (selection !== undefined) process.env['FUNKNODE_TESTS'] = selection.slice(OPTION.length);

/** The remaining arguments, which filter the test files by path. */
export const PATH_ARGUMENTS: readonly string[] = process.argv
  .slice(2)
  .filter((argument) => !argument.startsWith(OPTION));
