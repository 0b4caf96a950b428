/** Emits all of the library's process warnings. They quote users' text, which must not forge lines or control a terminal. */
import { abbreviated } from '../base/abbreviated.ts';
import { printable } from '../model/text/printed-text.ts';

const WARNING_CHARS_MAX = 4_000;

export interface WarningOptions {
  readonly code?: string;
  /** The stack trace of an error that the message quotes. Only its frames are printed. */
  readonly stack?: unknown;
  /** Whether to print the warning even if nothing listens for warnings, as with `--no-warnings`. */
  readonly mustPrint?: boolean;
}

export function emitWarning(text: string, { code, stack, mustPrint = false }: WarningOptions = {}): void {
  const message = printable(abbreviated(text, WARNING_CHARS_MAX));
  const detail = framesOf(stack, text).map(printable).join('\n');
  if (mustPrint && process.listenerCount('warning') === 0) console.error('%s\n%s', message, detail);
  else process.emitWarning(message, { type: 'FunknodeWarning', ...(code && { code }), ...(detail && { detail }) });
}

/** A stack trace begins with the error's message, whose lines may look like frames. */
function framesOf(stack: unknown, text: string): string[] {
  if (typeof stack !== 'string') return [];
  const lines = stack.slice(-WARNING_CHARS_MAX).split('\n');
  return lines.filter((line) => line.startsWith('    at ') && !text.includes(line));
}
