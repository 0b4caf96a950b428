/**
 * The reason why a node should not be the leader even though it is reachable. `disk` means that a log write has been
 * pending for several seconds. `loop` means that the event loop is lagging. See raft.md 12.3 and 12.4.
 */
export type UnfitReason = 'disk' | 'loop';
