/** The log in a file of limited size. The file before it is kept, and replaced by the next one. */
import { closeSync, fstatSync, mkdirSync, openSync, renameSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { Writable } from 'node:stream';
import { ConfigError } from '../../src/config/node-config.ts';
import { errorMessage } from '../../src/model/text/error-text.ts';

const BYTES_MAX: number = 64 << 20;

export class LogFile extends Writable {
  readonly #path: string;
  readonly #bytesMax: number;
  #fd: number;
  #bytes: number;

  /** Throws {@link ConfigError} when the folder cannot be used. */
  constructor(folder: string, bytesMax: number = BYTES_MAX) {
    super({ decodeStrings: false });
    this.#path = join(folder, 'funknode.log');
    this.#bytesMax = bytesMax;
    try {
      mkdirSync(folder, { recursive: true });
      this.#fd = openSync(this.#path, 'a');
      this.#bytes = fstatSync(this.#fd).size;
    } catch (error) {
      throw new ConfigError([`log-dir: ${errorMessage(error)}`]);
    }
  }

  /** Synchronously, so that the last lines before a crash are there. A full disk must not end the node: stderr has the lines, too. */
  override _write(line: string | Uint8Array, _encoding: BufferEncoding, done: () => void): void {
    try {
      if (this.#bytes >= this.#bytesMax) this.#rotate();
      this.#bytes += typeof line === 'string' ? writeSync(this.#fd, line) : writeSync(this.#fd, line);
    } catch {
      // Nobody could be told but by this log.
    }
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    closeSync(this.#fd);
    done(error);
  }

  #rotate(): void {
    try {
      renameSync(this.#path, `${this.#path}.1`);
    } catch {
      // On Windows, this fails while a viewer has either file open. The log grows until a later line succeeds.
      return;
    }
    const fd = openSync(this.#path, 'a');
    closeSync(this.#fd);
    this.#fd = fd;
    this.#bytes = 0;
  }
}
