/**
 * Decodes user-written text files in the formats that editors save: UTF-8 with or without a byte order mark, or UTF-16,
 * with any line endings. Other encodings are rejected, because a wrong guess would silently change a name or a key.
 */

/** A decoding failure. The message completes a sentence that starts with the file name. */
export interface TextProblem {
  readonly problem: string;
}

const UTF_8_MARK: readonly number[] = [0xef, 0xbb, 0xbf];
const UTF_16LE_MARK: readonly number[] = [0xff, 0xfe];
const UTF_16BE_MARK: readonly number[] = [0xfe, 0xff];
const LINE_FEED = 0x0a;
const CARRIAGE_RETURN = 0x0d;

/** Decodes the bytes and normalizes line endings to `\n`. */
export function readUserText(bytes: Uint8Array): string | TextProblem {
  const encoding = detectEncoding(bytes);
  try {
    // The decoder removes the byte order mark.
    const text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
    if (text.includes('\0')) return { problem: 'contains NUL bytes: it is not a text file' };
    return text.replaceAll(/\r\n?/g, '\n');
  } catch {
    // The bytes are not valid in that encoding.
    if (encoding !== 'utf-8')
      return { problem: `appears to be ${encoding.toUpperCase()}, but is truncated or damaged` };
    const line = findFirstInvalidLine(bytes);
    return {
      problem: `line ${line} is not UTF-8, but probably Windows-1252 or another legacy encoding: save the file as UTF-8`,
    };
  }
}

/**
 * Detects the encoding from the byte order mark. If there is none, UTF-16 is recognized by the zero byte that it uses
 * for every Latin letter.
 */
function detectEncoding(bytes: Uint8Array): 'utf-8' | 'utf-16le' | 'utf-16be' {
  const startsWith = (mark: readonly number[]): boolean => mark.every((byte, at) => bytes[at] === byte);
  if (startsWith(UTF_8_MARK)) return 'utf-8';
  if (startsWith(UTF_16LE_MARK) || (bytes[0] !== 0 && bytes[1] === 0)) return 'utf-16le';
  if (startsWith(UTF_16BE_MARK) || (bytes[0] === 0 && bytes[1] !== 0)) return 'utf-16be';
  return 'utf-8';
}

/**
 * Returns the 1-based number of the first invalid line. Lines can be checked individually, because no multibyte
 * character contains a line-ending byte.
 */
function findFirstInvalidLine(bytes: Uint8Array): number {
  let line = 1;
  let start = 0;
  for (let at = 0; at <= bytes.length; at++) {
    const isEnd = at === bytes.length || bytes[at] === LINE_FEED || bytes[at] === CARRIAGE_RETURN;
    if (!isEnd) continue;
    if (!isUtf8(bytes.subarray(start, at))) return line;
    if (bytes[at] === CARRIAGE_RETURN && bytes[at + 1] === LINE_FEED) at += 1;
    start = at + 1;
    line += 1;
  }
  return line;
}

function isUtf8(bytes: Uint8Array): boolean {
  try {
    new TextDecoder('utf-8', { fatal: true }).decode(bytes);
    return true;
  } catch {
    // The line is not valid UTF-8.
    return false;
  }
}
