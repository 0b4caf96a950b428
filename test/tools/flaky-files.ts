/** Parses `test/flaky.txt`, the list of test files that the runner may retry. */

/**
 * Returns the suspected cause by file name. Throws if a line has no cause, repeats a file, or names a file that is not
 * in `testFiles`.
 */
export function parseFlakyFiles(text: string, testFiles: readonly string[]): ReadonlyMap<string, string> {
  const causes = new Map<string, string>();
  for (const [index, line] of text.split('\n').entries()) {
    const [before = '', ...after] = line.split('#');
    const name = before.trim();
    if (name === '') continue;
    const cause = after.join('#').trim();
    const where = `test/flaky.txt:${index + 1}: ${name}`;
    if (!testFiles.includes(name)) throw new Error(`${where} is not a test file`);
    if (cause === '') throw new Error(`${where} has no suspected cause; add one after " # "`);
    if (causes.has(name)) throw new Error(`${where} is listed twice`);
    causes.set(name, cause);
  }
  return causes;
}
