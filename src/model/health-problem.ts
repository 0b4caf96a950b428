/**
 * The reason why a node should not be the leader even though it is reachable. `disk` means that a log write has taken
 * several seconds without becoming durable. `loop` means that the event loop is delayed. See raft.md 12.3 and 12.4.
 */
export type HealthProblem = 'disk' | 'loop';
