/**
 * The file operations that the write-ahead log uses. They are synchronous, because the log has its own thread (raft.md
 * 12.2). On failure, methods throw `DiskFailedError` with the operation, the path and the errno. The simulated disk
 * distinguishes visible data from durable data.
 */
export interface DiskPort {
  /** Returns the sorted names of the directory's entries. */
  list(directory: string): readonly string[];
  exists(path: string): boolean;
  /** Creates a directory, unless it already exists. Its parent must exist. */
  makeDirectory(path: string): void;
  openToRead(path: string): DiskFile;
  /** Creates an empty file, or truncates an existing one. */
  create(path: string): DiskFile;
  /**
   * Renames a file, replacing `to`, or renames a directory. The rename is durable only after {@link syncDirectory} has
   * been called on both parent directories.
   */
  rename(from: string, to: string): void;
  remove(path: string): void;
  /** Removes an empty directory. */
  removeDirectory(path: string): void;
  /** Returns the free space on the directory's device, or undefined if it is unknown. Never throws. */
  freeBytes(directory: string): number | undefined;
  /** Returns true if both directories are on the same device. Never throws. */
  isSameDevice(directory: string, other: string): boolean;
  /** Syncs the directory, so that file creations, renames and removals in it are durable. */
  syncDirectory(path: string): void;
}

export interface DiskFile {
  /** The path to use in messages. Update it after renaming an open file. */
  path: string;
  size(): number;
  /** Returns the number of bytes read, which is less than requested only at the end of the file. */
  read(into: Uint8Array, at: number): number;
  /** Returns the number of bytes written. A short count means that the write failed. */
  write(bytes: Uint8Array, at: number): number;
  /**
   * Calls `fdatasync`. After a failure, it is unknown which data is durable, and a second call may falsely report
   * success (raft.md 11.6).
   */
  sync(): void;
  close(): void;
}
