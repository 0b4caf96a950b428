/**
 * Whether this thread runs only funknode's code, as in the two programs and a node's worker thread. Only then may the
 * settings of shared packages be changed.
 */
export const THREAD: { isOwn: boolean } = { isOwn: false };
