/**
 * Output functions shared by `funknode` and `funkctl`. Every line is escaped here, so text from other machines cannot
 * control the terminal or inject fake lines.
 */
import { abbreviated, printable, printableJson } from '../src/model/text/printed-text.ts';

/** Prints one line of a result to stdout. */
export function printLine(text: string): void {
  process.stdout.write(`${printable(text)}\n`);
}

/** Prints an error, warning, hint or progress message to stderr as one line. */
export function printNotice(text: string): void {
  process.stderr.write(`${printable(text)}\n`);
}

/** Prints an error or a warning, truncating it if it is very long because it may quote user input. */
export function printProblem(text: string): void {
  printNotice(abbreviated(text));
}

/** Prints a value to stdout as JSON. Use the `line` style for JSON Lines output. */
export function printJson(value: unknown, style: 'pretty' | 'line' = 'pretty'): void {
  process.stdout.write(`${printableJson(JSON.stringify(value, null, style === 'pretty' ? 2 : undefined))}\n`);
}
