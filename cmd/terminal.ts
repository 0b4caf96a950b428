/**
 * Output functions for both programs. Every line is escaped here, so text from other machines cannot control the
 * terminal or forge a line.
 */
import { abbreviated, printable, printableJson } from '../src/model/text/printed-text.ts';

/** Prints one line of a result to stdout. */
export function printLine(text: string): void {
  process.stdout.write(`${printable(text)}\n`);
}

/** Prints one line to stderr: an error, a warning, a hint or progress. */
export function printNotice(text: string): void {
  process.stderr.write(`${printable(text)}\n`);
}

/** Prints an error or a warning that may quote the user's input, which is shortened if it is huge. */
export function printProblem(text: string): void {
  printNotice(abbreviated(text));
}

/** Prints a value to stdout as JSON. The style `line` is for JSON Lines. */
export function printJson(value: unknown, style: 'pretty' | 'line' = 'pretty'): void {
  process.stdout.write(`${printableJson(JSON.stringify(value, null, style === 'pretty' ? 2 : undefined))}\n`);
}
