/**
 * Reads all user-supplied text files, including settings, objects, tokens, passwords, keyrings, certificates,
 * credentials and node lists.
 */
import { closeSync, constants, fstatSync, openSync, readSync } from 'node:fs';

/** The maximum size of a PEM file. It is several times the size of a typical system CA bundle. */
export const PEM_BYTES_MAX: number = 4 << 20;
/** The maximum size of a file that contains a token or a password. */
export const SECRET_BYTES_MAX = 65_536;
const CHUNK_BYTES = 65_536;
const BYTE_ORDER_MARKS: Readonly<Record<string, string>> = { fffe: 'UTF-16LE', feff: 'UTF-16BE' };

/** Why a file cannot be used. The message completes a sentence that starts with the file name. */
export interface TextProblem {
  readonly problem: string;
}

export interface UserFileOptions {
  readonly bytesMax: number;
  /**
   * Whether a running node is reloading the file. If so, only regular files are read, because a pipe would either block
   * the node or be empty the second time.
   */
  readonly isReload?: boolean;
}

/**
 * Returns the file's text with `\n` line endings. On failure, returns a description of the problem, worded to follow
 * the file name in a message.
 */
export function readUserFile(path: string, { bytesMax, isReload = false }: UserFileOptions): string | TextProblem {
  try {
    const fd = openSync(path, isReload ? constants.O_RDONLY | constants.O_NONBLOCK : 'r');
    try {
      if (isReload && !fstatSync(fd).isFile()) return { problem: 'is not a regular file, so it cannot be reloaded' };
      return decode(readAtMost(fd, bytesMax + 1), bytesMax);
    } finally {
      closeSync(fd);
    }
  } catch (error) {
    return { problem: `cannot be read: ${reasonWithoutPath(error)}` };
  }
}

/** Works like {@link readUserFile}, for a file that is redirected or piped to standard input. */
export async function readUserStream(
  stream: AsyncIterable<Uint8Array>,
  bytesMax: number,
): Promise<string | TextProblem> {
  return decode(await readStreamStart(stream, bytesMax), bytesMax);
}

/** Reads the stream until it ends, or until the result is larger than `bytesMax`. */
export async function readStreamStart(stream: AsyncIterable<Uint8Array>, bytesMax: number): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of stream) {
    chunks.push(chunk);
    size += chunk.length;
    if (size > bytesMax) break;
  }
  return Buffer.concat(chunks);
}

/** The text is UTF-8, unless it starts with a UTF-16 byte order mark. A wrong guess would change a name or a key. */
function decode(bytes: Buffer, bytesMax: number): string | TextProblem {
  if (bytes.length > bytesMax) return { problem: `is larger than ${bytesMax} bytes` };
  const encoding = BYTE_ORDER_MARKS[bytes.toString('hex', 0, 2)] ?? 'UTF-8';
  let text: string;
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    return { problem: `is not valid ${encoding}, so it has another encoding or is damaged: save it as UTF-8` };
  }
  if (text.includes('\0'))
    return {
      problem: 'contains NUL bytes, so it is not text, or is UTF-16 without a byte order mark: save it as UTF-8',
    };
  return text.replaceAll(/\r\n?/g, '\n');
}

/**
 * Reads until the end of the file or until `bytesMax` is reached, because a device or a pipe may produce unlimited
 * data.
 */
function readAtMost(fd: number, bytesMax: number): Buffer {
  const chunks: Uint8Array[] = [];
  const buffer = Buffer.alloc(CHUNK_BYTES);
  for (let size = 0; size < bytesMax;) {
    const count = readSync(fd, buffer);
    if (count === 0) break;
    chunks.push(Buffer.from(buffer.subarray(0, count)));
    size += count;
  }
  return Buffer.concat(chunks);
}

/**
 * Returns the error message without the path. The path may be a secret that was passed by mistake, so the caller
 * decides whether to print it.
 */
function reasonWithoutPath(error: unknown): string {
  const { code, errno, message } = error as NodeJS.ErrnoException;
  return errno === undefined ? `${code}: the path is not valid` : message.replace(/, \w+(?: '.*)?$/s, '');
}
