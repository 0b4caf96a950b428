/**
 * The state of a voter's free disk space (raft.md 11.6). `low` means that the current log segment still has space, but
 * another segment cannot be created. `full` means that the remaining space is reserved for terms and votes, or is too
 * small for the next batch, so entries and snapshots are rejected.
 */
export type DiskSpace = 'enough' | 'low' | 'full';
