/**
 * A lock for Linux systems without the `flock` program. It is a directory that contains one listening Unix socket. The
 * socket accepts connections from every container that shares the volume, and refuses them as soon as its process
 * exits.
 *
 * A process creates its socket in a private directory, and then renames that directory to the lock's path. rename(2)
 * fails if the target is a file or is not empty, so only one process succeeds. Socket names are never reused, so
 * cleaning up a stale socket can never remove a live one.
 */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { connect, createServer } from 'node:net';
import { dirname, join } from 'node:path';
import { errorMessage } from '../../model/text/error-text.ts';
import { type FileLock, LockingUnavailableError } from './lock-file.ts';
import { hasCode, ignoring } from './system-error.ts';

/** The size of `sun_path` without its terminator. */
const SOCKET_PATH_BYTES_MAX = 107;
const SOCKET_NAME = /^\d+-[0-9a-f]{12}$/;
/**
 * File systems that several machines can mount, keyed by their statfs(2) type. On these, another machine's socket would
 * appear dead.
 */
const SHARED_FILE_SYSTEMS: ReadonlyMap<number, string> = new Map([
  [0x6969, 'NFS'],
  [0x517b, 'SMB'],
  [0xfe534d42, 'SMB'],
  [0xff534d42, 'SMB'],
  [0x00c36400, 'CephFS'],
  [0x01161970, 'GFS2'],
  [0x7461636f, 'OCFS2'],
  [0x0bd00bd0, 'Lustre'],
]);

/** Acquires the lock. Returns `retry` if the path is already in use. */
export async function lockWithSocket(path: string): Promise<FileLock | 'retry'> {
  const shared = SHARED_FILE_SYSTEMS.get(fs.statfsSync(dirname(path)).type >>> 0);
  if (shared !== undefined)
    throw new LockingUnavailableError(`${path} is on ${shared}, where locking requires \`flock\` from util-linux`);
  const name = `${process.pid}-${randomBytes(6).toString('hex')}`;
  const draft = `${path}.${name}`;
  const stopListening = await listenIn(draft, name);
  try {
    fs.renameSync(draft, path);
  } catch (error) {
    stopListening(draft);
    if (hasCode(error, ['ENOTEMPTY', 'EEXIST', 'ENOTDIR'])) return 'retry';
    throw error;
  }
  return { release: () => stopListening(path) };
}

/** Removes a stale lock left by a process that has exited. Returns false if the lock is still held. */
export async function clearSocketLock(path: string): Promise<boolean> {
  for (const name of socketsIn(path)) {
    if (await isListening(path, name)) return false;
    ignoring(['ENOENT', 'ENOTDIR'], () => fs.unlinkSync(join(path, name)));
  }
  removeIfEmpty(path);
  return true;
}

export async function socketHolder(path: string): Promise<number | undefined> {
  for (const name of socketsIn(path)) if (await isListening(path, name)) return Number.parseInt(name, 10);
  return undefined;
}

export function socketPid(path: string): number | undefined {
  return socketsIn(path).map((name) => Number.parseInt(name, 10))[0];
}

/**
 * Creates the directory and the socket. Resolves with a function that removes both, given the directory's current path.
 */
async function listenIn(directory: string, name: string): Promise<(currentPath: string) => void> {
  fs.mkdirSync(directory, { mode: 0o700 });
  // The descriptor stays open because `--signal-upgrade` uses it to identify the holder.
  const fd = fs.openSync(directory, 'r');
  const server = createServer((socket) => socket.destroy()).unref();
  const stop = (currentPath: string): void => {
    server.close();
    fs.closeSync(fd);
    ignoring(['ENOENT', 'ENOTDIR'], () => fs.unlinkSync(join(currentPath, name)));
    removeIfEmpty(currentPath);
  };
  try {
    // Without `exclusive`, a `node:cluster` worker's socket would be owned by the primary process.
    await once(server.listen({ path: socketAddress(directory, fd, name), exclusive: true }), 'listening');
  } catch (cause) {
    stop(directory);
    const reason = `cannot create a Unix socket in ${dirname(directory)} (${errorMessage(cause)})`;
    throw new LockingUnavailableError(`${reason}, and the program \`flock\` of util-linux is missing`, { cause });
  }
  // A failed accept (EMFILE) does not affect the lock.
  server.on('error', () => undefined);
  return stop;
}

async function isListening(directory: string, name: string): Promise<boolean> {
  const fd = ignoring(['ENOENT'], () => fs.openSync(directory, 'r'));
  if (fd === undefined) return false;
  try {
    const socket = connect({ path: socketAddress(directory, fd, name) });
    await once(socket, 'connect');
    socket.destroy();
    return true;
  } catch (error) {
    if (hasCode(error, ['ECONNREFUSED', 'ENOENT', 'ENOTDIR'])) return false;
    // The holder is suspended and its backlog is full, or it has just closed the connection.
    if (hasCode(error, ['EAGAIN', 'ECONNRESET'])) return true;
    throw error;
  } finally {
    fs.closeSync(fd);
  }
}

function socketAddress(directory: string, directoryFd: number, name: string): string {
  const path = join(directory, name);
  if (Buffer.byteLength(path) <= SOCKET_PATH_BYTES_MAX) return path;
  const alias = `/proc/self/fd/${directoryFd}`;
  if (!fs.existsSync(alias)) throw new Error(`${path} is too long for a socket path, and /proc is not mounted`);
  return `${alias}/${name}`;
}

function socketsIn(directory: string): readonly string[] {
  const names = ignoring(['ENOENT', 'ENOTDIR'], () => fs.readdirSync(directory)) ?? [];
  const foreign = names.find((name) => !SOCKET_NAME.test(name));
  if (foreign !== undefined) throw new Error(`${join(directory, foreign)} is not part of the lock: remove it`);
  return names;
}

function removeIfEmpty(directory: string): void {
  ignoring(['ENOENT', 'ENOTDIR', 'ENOTEMPTY', 'EEXIST'], () => fs.rmdirSync(directory));
}
