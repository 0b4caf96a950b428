/**
 * Caches the code that V8 compiled from a bundle, to speed up the user's next run.
 *
 * V8 barely validates a code cache. It accepts one that is corrupt, or that comes from another Node.js release or
 * architecture, and then crashes. A cache is therefore loaded only if it was written by the same binary for the same
 * bundle with the same flags, its checksum is correct, and no other user could have written it.
 */
import type { Stats } from 'node:fs';
import { createRequire } from 'node:module';
import type { Script } from 'node:vm';

// `require` is faster here because `import` evaluates every lazy export of a built-in module.
const require: NodeJS.Require = createRequire(import.meta.url);
const fs = require('node:fs') as typeof import('node:fs');
const path = require('node:path') as typeof import('node:path');
const zlib = require('node:zlib') as typeof import('node:zlib');

/** The first line of a cache file, as JSON. V8's data follows. */
interface Header {
  readonly key: string;
  readonly checksum: number;
  /** The commands whose compiled code is in the cache. */
  readonly commands: readonly string[];
}

/** Returns a buffer of at least the given size. */
type Allocate = (bytes: number) => Buffer;

/**
 * A long-running program saves its cache after this delay. By then it has finished starting, and V8 has not yet
 * discarded the startup code.
 */
const SAVE_AFTER_MS = 3_000;
const COMMANDS_MAX = 64;
/**
 * The maximum number of cache files, beyond which the oldest are deleted. Each combination of installation and Node.js
 * binary uses up to five files.
 */
const FILES_MAX = 48;
const FILE_BYTES_MAX = 32 * 1024 * 1024;
const FILE_NAME = /^[a-z-]+-[0-9a-f]+\.cache(?:\.\d+)?$/;
/** The effective user ID. It is undefined on Windows, where the ACL of the user's profile keeps other users out. */
const USER: number | undefined = process.geteuid?.();

export class CodeCache {
  readonly #fileName: string;
  readonly #key: string;
  #commands: readonly string[] = [];

  /** `bundle` is the path of the bundle file, and `digest` identifies its content. */
  constructor(bundle: string, digest: string) {
    const { execPath, platform, arch, execArgv, env, version, versions } = process;
    const setup = JSON.stringify([bundle, execPath, platform, arch, execArgv, env['NODE_OPTIONS']]);
    // An in-place upgrade changes the key but not the file name, so the new cache replaces the old one.
    this.#fileName = `${path.basename(bundle, '.cjs')}-${crc32(Buffer.from(setup)).toString(16)}.cache`;
    this.#key = [setup, version, versions.v8, describeFile(execPath), describeFile(bundle), digest].join(' ');
  }

  /** Returns V8's data in a buffer from `allocate`, or undefined if there is no valid cache. */
  load(allocate: Allocate): Buffer | undefined {
    for (const directory of cacheDirectories()) {
      try {
        const bytes = readPrivateFile(path.join(directory, this.#fileName), allocate);
        const end = bytes.indexOf('\n');
        const header = JSON.parse(bytes.toString('utf8', 0, end)) as Header;
        const data = bytes.subarray(end + 1);
        if (header.key !== this.#key || header.checksum !== crc32(data)) continue;
        this.#commands = [...header.commands];
        return data;
      } catch {
        // A missing, unreadable or damaged cache only makes this start slower.
      }
    }
    return undefined;
  }

  /**
   * Schedules the cache to be saved after `command` has run, because V8 compiles functions only when they are first
   * called. Does nothing if the cache already contains that command's code.
   */
  saveLater(script: Script, command: string): void {
    const isLoaded = script.cachedDataRejected === false;
    const known = isLoaded ? this.#commands : [];
    if (known.includes(command) || known.length >= COMMANDS_MAX) return;
    const onExit = (exitCode: number): void => {
      // A failed command may have run only a small part of its code, so the cache is saved again the next time the
      // command succeeds.
      if (exitCode === 0) this.#save(script, [...known, command]);
      else if (!isLoaded) this.#save(script, known);
    };
    process.once('exit', onExit);
    setTimeout(() => {
      process.off('exit', onExit);
      this.#save(script, [...known, command]);
    }, SAVE_AFTER_MS).unref();
  }

  #save(script: Script, commands: readonly string[]): void {
    for (const directory of cacheDirectories()) {
      try {
        createPrivateDirectory(directory);
        replaceFile(path.join(directory, this.#fileName), () => {
          const data = script.createCachedData();
          const header: Header = { key: this.#key, checksum: crc32(data), commands };
          return [`${JSON.stringify(header)}\n`, data];
        });
        deleteOldest(directory);
        return;
      } catch {
        // The directory is read-only, full or owned by another user. The program works without a cache.
      }
    }
  }
}

/**
 * Returns the cache directories in order of preference. The temporary directory is a fallback for users without a
 * writable home directory, as in containers.
 */
function cacheDirectories(): string[] {
  const { XDG_CACHE_HOME, HOME, LOCALAPPDATA, TMPDIR, NODE_DISABLE_COMPILE_CACHE } = process.env;
  if (NODE_DISABLE_COMPILE_CACHE !== undefined) return [];
  const below = (base: string | undefined, name: string): string[] =>
    base !== undefined && path.isAbsolute(base) ? [path.join(base, name)] : [];
  if (USER === undefined) return below(LOCALAPPDATA, 'funknode/code');
  const [own] = [...below(XDG_CACHE_HOME, 'funknode/code'), ...below(HOME, '.cache/funknode/code')];
  return [...(own === undefined ? [] : [own]), ...below(TMPDIR ?? '/tmp', `funknode-code-${USER}`)];
}

/** Returns a fingerprint that changes whenever the file is modified or replaced. */
function describeFile(file: string): string {
  try {
    const { size, ino, mtimeMs, ctimeMs } = fs.statSync(file);
    return `${size} ${ino} ${mtimeMs} ${ctimeMs}`;
  } catch {
    // The file was deleted after this process started, so return a value that matches no cache.
    return `unknown ${process.pid} ${Date.now()}`;
  }
}

function isPrivate({ uid, mode }: Stats): boolean {
  return USER === undefined || (uid === USER && (mode & 0o022) === 0);
}

function assertPrivateDirectory(directory: string): void {
  const stats = fs.lstatSync(directory);
  if (!stats.isDirectory() || !isPrivate(stats)) throw new Error(`${directory} is not a private directory`);
}

function readPrivateFile(file: string, allocate: Allocate): Buffer {
  assertPrivateDirectory(path.dirname(file));
  const { O_RDONLY, O_NOFOLLOW, O_NONBLOCK } = fs.constants;
  const fd = fs.openSync(file, O_RDONLY | O_NOFOLLOW | O_NONBLOCK);
  try {
    // The open file is checked too, because the directory may have been swapped since it was checked.
    const stats = fs.fstatSync(fd);
    if (!stats.isFile() || !isPrivate(stats)) throw new Error(`${file} is not a private file`);
    if (stats.size > FILE_BYTES_MAX) throw new Error(`${file} is too large to be a code cache file`);
    const memory = allocate(stats.size);
    return memory.subarray(0, fs.readSync(fd, memory, 0, stats.size, 0));
  } finally {
    fs.closeSync(fd);
  }
}

function createPrivateDirectory(directory: string): void {
  let existing = directory;
  while (!fs.existsSync(existing) && existing !== path.dirname(existing)) existing = path.dirname(existing);
  const { uid, mode } = fs.statSync(existing);
  const isShared = (mode & 0o1000) !== 0;
  // Under `sudo`, HOME may belong to another user, who could not use a `.cache` directory owned by root.
  if (USER !== undefined && uid !== USER && !isShared) throw new Error(`${existing} belongs to another user`);
  fs.mkdirSync(directory, { recursive: true, mode: 0o700 });
  assertPrivateDirectory(directory);
}

/**
 * Replaces a file atomically. It does not call fsync, because the checksum detects corruption after a power failure.
 */
function replaceFile(file: string, content: () => readonly (string | Buffer)[]): void {
  const tempFile = `${file}.${process.pid}`;
  fs.rmSync(tempFile, { force: true });
  const fd = fs.openSync(tempFile, 'wx', 0o600);
  try {
    try {
      for (const part of content()) fs.writeFileSync(fd, part);
    } finally {
      fs.closeSync(fd);
    }
    fs.renameSync(tempFile, file);
  } finally {
    fs.rmSync(tempFile, { force: true });
  }
}

function deleteOldest(directory: string): void {
  const files = fs
    .readdirSync(directory)
    .filter((name) => FILE_NAME.test(name))
    .map((name) => path.join(directory, name))
    .map((file) => ({ file, writtenMs: fs.lstatSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0 }))
    .sort((a, b) => b.writtenMs - a.writtenMs);
  for (const { file } of files.slice(FILES_MAX)) fs.rmSync(file, { force: true });
}

function crc32(bytes: Buffer): number {
  if (typeof zlib.crc32 === 'function') return zlib.crc32(bytes);
  // Before Node.js 20.15, CRC-32 is available only from the gzip trailer.
  const gzip = zlib.gzipSync(bytes, { level: 0, chunkSize: bytes.length + 65_536 });
  return gzip.readUInt32LE(gzip.length - 8);
}
