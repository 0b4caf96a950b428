/**
 * A change in the bulk data that is waiting or in flight on a peer link (raft.md 12.5). `advanced` means that the
 * peer has received more of it. A backlog has `ended` when nearly all of it has arrived, or when the link has broken,
 * which it does if the backlog does not advance.
 */
export type BacklogChange = 'started' | 'advanced' | 'ended';
