/** Implements `DiskPort` with synchronous `node:fs` calls. */
import * as fs from 'node:fs';
import { dirname } from 'node:path';
import type { DiskFile, DiskPort } from '../../model/ports/disk-port.ts';
import { DiskFailedError } from './disk-errors.ts';
import { syncDirectorySync } from './durable-files.ts';
import { directorySyncFlags, isDirectorySyncUnsupported, renameSync } from '../platform/files.ts';
import { errnoOf } from '../platform/system-error.ts';

const FILE_MODE = 0o600;
const DIRECTORY_MODE = 0o700;

export class SystemDisk implements DiskPort {
  list(directory: string): readonly string[] {
    return attempt('listing', directory, () => fs.readdirSync(directory).sort());
  }

  exists(path: string): boolean {
    // `existsSync` would report the files in another user's directory as missing, which looks like lost data.
    return attempt('lookup', path, () => fs.statSync(path, { throwIfNoEntry: false }) !== undefined);
  }

  makeDirectory(path: string): void {
    attempt('making', path, () => {
      if (!fs.existsSync(path)) fs.mkdirSync(path, { mode: DIRECTORY_MODE });
    });
  }

  openToRead(path: string): DiskFile {
    return new SystemFile(
      path,
      attempt('opening', path, () => fs.openSync(path, 'r')),
    );
  }

  create(path: string): DiskFile {
    return new SystemFile(
      path,
      attempt('creating', path, () => fs.openSync(path, 'w+', FILE_MODE)),
    );
  }

  rename(from: string, to: string): void {
    attempt('renaming', from, () => {
      try {
        renameSync(from, to);
      } catch (error) {
        // With `--wal-dir`, the log may be on a different disk than the quarantine directory.
        if ((error as NodeJS.ErrnoException).code !== 'EXDEV') throw error;
        moveAcrossDevices(from, to);
      }
    });
  }

  remove(path: string): void {
    attempt('removing', path, () => fs.unlinkSync(path));
  }

  removeDirectory(path: string): void {
    attempt('removing', path, () => fs.rmdirSync(path));
  }

  freeBytes(directory: string): number | undefined {
    try {
      const { bavail, bsize } = fs.statfsSync(directory);
      return bavail * bsize;
    } catch {
      return undefined;
    }
  }

  isSameDevice(directory: string, other: string): boolean {
    const [one, two] = [directory, other].map((path) => fs.statSync(path, { throwIfNoEntry: false })?.dev);
    return one === two;
  }

  syncDirectory(path: string): void {
    attempt('syncing', path, () => {
      let fd: number | undefined;
      try {
        fd = fs.openSync(path, directorySyncFlags());
        fs.fsyncSync(fd);
      } catch (error) {
        if (!isDirectorySyncUnsupported(error)) throw error;
      } finally {
        if (fd !== undefined) fs.closeSync(fd);
      }
    });
  }
}

/** Node.js cannot read 2 GiB in one call. */
const READ_BYTES_MAX: number = 2 ** 30;

class SystemFile implements DiskFile {
  path: string;
  readonly #fd: number;

  constructor(path: string, fd: number) {
    this.path = path;
    this.#fd = fd;
  }

  size(): number {
    return attempt('reading the size', this.path, () => fs.fstatSync(this.#fd).size);
  }

  read(into: Uint8Array, at: number): number {
    return attempt('reading', this.path, () => {
      let count = 0;
      while (count < into.length) {
        const rest = into.subarray(count, count + READ_BYTES_MAX);
        const got = fs.readSync(this.#fd, rest, 0, rest.length, at + count);
        if (got === 0) break;
        count += got;
      }
      return count;
    });
  }

  write(bytes: Uint8Array, at: number): number {
    return attempt('writing', this.path, () => fs.writeSync(this.#fd, bytes, 0, bytes.length, at));
  }

  sync(): void {
    attempt('syncing', this.path, () => {
      fs.fdatasyncSync(this.#fd);
      // A deleted file still syncs, but its data is not durable. Some file systems always report no links.
      if (fs.fstatSync(this.#fd).nlink === 0) fs.accessSync(this.path);
    });
  }

  close(): void {
    attempt('closing', this.path, () => fs.closeSync(this.#fd));
  }
}

function moveAcrossDevices(from: string, to: string): void {
  fs.copyFileSync(from, to);
  const fd = fs.openSync(to, 'r+');
  try {
    fs.fsyncSync(fd);
  } finally {
    fs.closeSync(fd);
  }
  // The copy's directory entry must be durable before the original is removed.
  syncDirectorySync(dirname(to));
  fs.unlinkSync(from);
}

function attempt<T>(operation: string, path: string, call: () => T): T {
  try {
    return call();
  } catch (cause) {
    throw new DiskFailedError(operation, path, errnoOf(cause), { cause });
  }
}
