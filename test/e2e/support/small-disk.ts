/**
 * A dedicated disk for one node. It is a fixed-size tmpfs in a mount namespace, which exists for as long as a holder
 * process runs.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync, rmSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { skipWithout } from '../../peers/peer.ts';

const CHUNK: Uint8Array = new Uint8Array(64 * 1024);

/** Returns the reason that such a disk is unavailable on this machine, or false if it is available. */
export function skipWithoutMounts(): string | false {
  const missing = skipWithout('unshare') || skipWithout('nsenter');
  if (missing !== false) return missing;
  return process.getuid?.() === 0 ? false : 'only root mounts a file system';
}

export class SmallDisk implements AsyncDisposable {
  readonly directory: string;
  readonly #holder: ChildProcess;

  static async mount(folder: string, mebibytes: number): Promise<SmallDisk> {
    mkdirSync(folder, { recursive: true });
    const script = `mount -t tmpfs -o size=${mebibytes}m tmpfs "$0" && echo mounted && exec cat`;
    const holder = spawn('unshare', ['-m', 'sh', '-c', script, folder], { stdio: ['pipe', 'pipe', 'inherit'] });
    await once(holder.stdout as NodeJS.ReadableStream, 'data');
    return new SmallDisk(folder, holder);
  }

  private constructor(folder: string, holder: ChildProcess) {
    this.directory = folder;
    this.#holder = holder;
  }

  /** The command prefix that makes the disk visible to a program. */
  get wrap(): readonly string[] {
    return ['nsenter', '-t', String(this.#holder.pid), '-m'];
  }

  /** Fills the disk with a ballast file. */
  fill(): void {
    const fd = openSync(this.#ballast, 'a');
    try {
      for (let written = CHUNK.length; written === CHUNK.length;) written = writeSync(fd, CHUNK);
    } catch (error) {
      if (!(error instanceof Error && 'code' in error && error.code === 'ENOSPC')) throw error;
    } finally {
      closeSync(fd);
    }
  }

  /** Deletes the ballast file. */
  free(): void {
    rmSync(this.#ballast, { force: true });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const ended = once(this.#holder, 'exit');
    this.#holder.stdin?.end();
    await ended;
  }

  get #ballast(): string {
    return join(`/proc/${this.#holder.pid}/root`, this.directory, 'ballast');
  }
}
