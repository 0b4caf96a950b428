/** Writes the log to a file of limited size. Rotation keeps one previous file. */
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

  /** Throws {@link ConfigError} if the directory cannot be used. */
  constructor(directory: string, bytesMax: number = BYTES_MAX) {
    super({ decodeStrings: false });
    this.#path = join(directory, 'funknode.log');
    this.#bytesMax = bytesMax;
    try {
      mkdirSync(directory, { recursive: true });
      this.#fd = openSync(this.#path, 'a');
      this.#bytes = fstatSync(this.#fd).size;
    } catch (error) {
      throw new ConfigError([`log-dir: ${errorMessage(error)}`]);
    }
  }

  /**
   * Writes synchronously, so that the last lines before a crash are not lost. Errors are ignored, because a full disk
   * must not stop the node and the lines also go to stderr.
   */
  override _write(line: string | Uint8Array, _encoding: BufferEncoding, done: () => void): void {
    try {
      if (this.#bytes >= this.#bytesMax) this.#rotate();
      this.#bytes += typeof line === 'string' ? writeSync(this.#fd, line) : writeSync(this.#fd, line);
    } catch {
      // Ignore the error, because the only place to report it is this same log.
    }
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    closeSync(this.#fd);
    done(error);
  }

  /** Opens the path again, because a tool such as logrotate may have renamed the file. */
  reopen(): void {
    try {
      const previous = this.#fd;
      this.#fd = openSync(this.#path, 'a');
      this.#bytes = fstatSync(this.#fd).size;
      closeSync(previous);
    } catch {
      // The previous file stays in use, so no lines are lost.
    }
  }

  #rotate(): void {
    try {
      renameSync(this.#path, `${this.#path}.1`);
    } catch {
      // On Windows, this fails while a viewer has either file open. The log keeps growing until a later rotation
      // succeeds.
      return;
    }
    this.reopen();
  }
}
