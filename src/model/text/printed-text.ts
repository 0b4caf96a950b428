/**
 * Makes text from users and other machines safe to print on a terminal, in a log line, or in a command that a user may
 * paste into a shell.
 */

export { abbreviated } from '../../base/abbreviated.ts';

/**
 * Matches C0 and C1 control characters, line and paragraph separators, and the bidirectional overrides that reorder
 * displayed text.
 */
const CONTROL = /[\u0000-\u001f\u007f-\u009f\u2028\u2029\u202a-\u202e\u2066-\u2069]/g;
/** Matches the characters in {@link CONTROL} that `JSON.stringify` does not escape. */
const CONTROL_IN_JSON = /[\u007f-\u009f\u2028\u2029\u202a-\u202e\u2066-\u2069]/g;
/**
 * Matches words that no shell treats specially. zsh expands a leading `=`, and PowerShell interprets commas and a
 * leading `@` or `-`.
 */
const PLAIN_WORD = /^[\w%+:./][\w@%+=:./-]*$/;
/**
 * The characters that at least one shell interprets inside double quotes. PowerShell also ends a string at a
 * typographic quote.
 */
const SPECIAL_IN_DOUBLE_QUOTES = /["$`!%\u201c-\u201e]|\\\\|\\$/;
/**
 * The characters that end a single-quoted string, and the operators of cmd.exe, which treats single quotes as ordinary
 * characters.
 */
const SPECIAL_IN_SINGLE_QUOTES = /['\u2018-\u201b"&|<>^]/;
const ESCAPED_IN_DOLLAR_QUOTES = /['\u2018-\u201b"&|<>^%\\]/g;

/**
 * Escapes control characters, so that the text stays on one line and cannot move the cursor. The function is
 * idempotent.
 */
export function printable(text: string): string {
  return text.replace(CONTROL, (character) =>
    character <= '\xff' ? `\\x${hex(character.charCodeAt(0), 2)}` : unicodeEscape(character),
  );
}

/** Escapes the control characters that remain in the strings of a JSON text. The result parses to the same value. */
export function printableJson(json: string): string {
  return json.replace(CONTROL_IN_JSON, unicodeEscape);
}

/**
 * Quotes text as a single shell word. The reader's shell is unknown, because a message may come from a node on another
 * operating system. This function therefore prefers double quotes, which POSIX shells, fish, cmd.exe and PowerShell all
 * interpret the same way. If they are unsafe, it uses single quotes or, as a last resort, `$'…'` (bash, zsh,
 * POSIX.1-2024). A shell that lacks that syntax misreads the text, but does not treat any of it as an operator. The
 * result is printable.
 */
export function shellWord(text: string): string {
  if (PLAIN_WORD.test(text)) return text;
  const isPrintable = printable(text) === text;
  if (isPrintable && !SPECIAL_IN_DOUBLE_QUOTES.test(text)) return `"${text}"`;
  // Backslashes go outside the quotes, because fish interprets them inside.
  if (isPrintable && !SPECIAL_IN_SINGLE_QUOTES.test(text)) return `'${text.replaceAll('\\', "'\\\\'")}'`;
  return `$'${text.replace(ESCAPED_IN_DOLLAR_QUOTES, byteEscapes).replace(CONTROL, byteEscapes)}'`;
}

/**
 * Works like {@link shellWord}, for a JSON text, which has double quotes and would therefore need `$'…'`. The result is
 * on one line, and has JSON's own escapes for the characters that are unsafe in single quotes, so dash reads it too.
 */
export function shellJson(json: string): string {
  try {
    JSON.parse(json);
  } catch {
    return shellWord(json);
  }
  const escape = (found: string): string =>
    found.length === 1 || /["\\]$/.test(found) ? unicodeEscape(found.at(-1) as string) : found;
  const compact = json.replace(/"((?:[^"\\]|\\.)*)"|\s+/g, (_, text?: string) =>
    text === undefined ? '' : `"${printableJson(text.replace(/\\.|['\u2018-\u201b&|<>^]/g, escape))}"`,
  );
  return PLAIN_WORD.test(compact) ? compact : `'${compact}'`;
}

/** It is quoted because PowerShell drops an unquoted `--` from a script's arguments, and npm installs programs as scripts. */
const END_OF_OPTIONS = '"--"';

/**
 * Works like {@link shellWord}, for a command's last argument. A name that starts with `-` is preceded by `--`, so that
 * it is not parsed as an option.
 */
export function shellOperand(text: string): string {
  return shellOperands([text]);
}

/** Works like {@link shellOperand}, for all of a command's operands. `words` are their quoted forms. */
export function shellOperands(texts: readonly string[], words: readonly string[] = texts.map(shellWord)): string {
  const firstDash = texts.findIndex((text) => text.startsWith('-'));
  return words.map((word, at) => (at === firstDash ? `${END_OF_OPTIONS} ${word}` : word)).join(' ');
}

function byteEscapes(character: string): string {
  return Array.from(new TextEncoder().encode(character), (byte) => `\\x${hex(byte, 2)}`).join('');
}

function unicodeEscape(character: string): string {
  return `\\u${hex(character.charCodeAt(0), 4)}`;
}

function hex(value: number, digits: number): string {
  return value.toString(16).padStart(digits, '0');
}
