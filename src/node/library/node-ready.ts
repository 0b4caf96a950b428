/** Waits until a node is ready, and reports what it is waiting for in the meantime. */
import { FunkError } from '../../base/errors.ts';
import { StoppedError } from '../../api/handle-errors.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import { timersOf } from '../../api/timers-of.ts';
import type { ShardId } from '../../model/ids.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import type { Timer } from '../../model/ports/timers.ts';
import { formatExactDuration } from '../../model/text/durations.ts';

/** The node did not become ready in time. The message describes what it is waiting for. The node keeps running. */
export class NotReadyError extends FunkError {
  readonly code = 'FUNK_NOT_READY';
}

export interface ReadyOptions {
  /** How long to wait, in milliseconds, before rejecting with a `NotReadyError`. Default: no limit. */
  readonly timeoutMs?: number;
  /** Aborts the call, which then rejects with the signal's abort reason. The node keeps running. */
  readonly signal?: AbortSignal;
}

/** The interval for polling whether the application has loaded its shards, because no event reports that. */
const LOADING_POLL_MS = 20;
/** A view can show a state that ends before the node's next turn, in which case no event follows. */
const STATE_POLL_MS = 500;

/** The delay before a long wait is first reported. The warning is then repeated at doubling intervals. */
const WARN_AFTER_MS = 5_000;
const WARN_EVERY_MS_MAX = 60_000;

interface ReadyDependencies {
  /** Receives the reason for a long wait. */
  readonly warn: (text: string) => void;
  /** Returns an error if the node cannot become ready with its current settings. */
  readonly refusal: () => Error | undefined;
  /** Returns true if `onResume` has yet to be called for shards that are served again. */
  readonly isResumeDue: () => boolean;
}

/** Resolves when the node is ready. `starting` rejects if the node fails to start. */
export async function whenReady(
  starting: Promise<NodeHandle>,
  { timeoutMs, signal }: ReadyOptions,
  { warn, refusal, isResumeDue }: ReadyDependencies,
): Promise<void> {
  let handle: NodeHandle | undefined;
  let unsubscribe: (() => void) | undefined;
  let isOver = false;
  let pollTimer: Timer | undefined;
  let limit: NodeJS.Timeout | undefined;
  let onAbort: (() => void) | undefined;
  let warning: NodeJS.Timeout | undefined;
  const warnLater = (waitedMs: number): void => {
    const delayMs = Math.min(Math.max(waitedMs, WARN_AFTER_MS), WARN_EVERY_MS_MAX);
    // Skip the warning, because the timeout error will give the same reason.
    if (waitedMs + delayMs >= (timeoutMs ?? Number.POSITIVE_INFINITY)) return;
    warning = setTimeout(() => {
      warnLater(waitedMs + delayMs);
      // If the node does not report that it is blocked, it may just be slow, so skip the first warning.
      if (waitedMs === 0 && handle?.view().waiting === undefined) return;
      const reason = describeWait(handle, isResumeDue);
      if (reason !== undefined)
        warn(`ready() has been waiting for ${formatExactDuration(waitedMs + delayMs)}: ${reason}`);
    }, delayMs);
  };
  warnLater(0);
  try {
    await new Promise<void>((resolve, reject) => {
      onAbort = () => reject(signal?.reason as Error);
      signal?.addEventListener('abort', onAbort);
      const onLate = (): void => {
        const reason = describeWait(handle, isResumeDue);
        // The node can have become ready since the last poll.
        if (reason === undefined) check(handle as NodeHandle);
        reject(
          new NotReadyError(
            `not ready after ${formatExactDuration(timeoutMs ?? 0)}: ${reason ?? 'its state keeps changing'}`,
          ),
        );
      };
      if (timeoutMs !== undefined) limit = setTimeout(onLate, timeoutMs);
      const check = (node: NodeHandle): void => {
        pollTimer?.cancel();
        const refused = refusal();
        if (refused !== undefined) return reject(refused);
        const view = node.view();
        const isOperational = view.state === 'Operational';
        const hasLoaded = isOperational && node.stats().sharding.shardsLoading === 0;
        if (hasLoaded && !hasStoppedServing(node, view) && !isResumeDue()) resolve();
        else if (!isOver)
          pollTimer = timersOf(node).after(isOperational ? LOADING_POLL_MS : STATE_POLL_MS, () => check(node));
      };
      starting.then((node) => {
        if (isOver) return;
        handle = node;
        unsubscribe = node.subscribe((event) => {
          if (event.kind === 'stopped') reject(new StoppedError(`the node has stopped: ${event.reason}`));
          else if (event.kind === 'stateChanged' || event.kind === 'eventsForgotten' || refusal() !== undefined)
            check(node);
        });
        check(node);
      }, reject);
    });
  } finally {
    isOver = true;
    pollTimer?.cancel();
    clearTimeout(limit);
    clearTimeout(warning);
    unsubscribe?.();
    if (onAbort !== undefined) signal?.removeEventListener('abort', onAbort);
  }
}

/** A view is a snapshot, so the lease that it shows may have expired during a stall. Only `owns` reads the clock. */
function hasStoppedServing(node: NodeHandle, { id, boot, shardMap }: NodeView): boolean {
  if (shardMap === undefined) return false;
  const { owners, ownerOf } = shardMap;
  const self = owners.findIndex((owner) => owner.node === id && owner.boot === boot);
  const isServed = (owner: number, slot: number): boolean => owner === self && node.owns(slot as ShardId) !== undefined;
  return ownerOf.includes(self) && !ownerOf.some(isServed);
}

/** Returns undefined if the node is ready. */
function describeWait(handle: NodeHandle | undefined, isResumeDue: () => boolean): string | undefined {
  if (handle === undefined) return 'it is still starting';
  const view = handle.view();
  const { state, waiting, leader } = view;
  if (state === 'Operational') {
    const { shardsLoading } = handle.stats().sharding;
    if (shardsLoading > 0) return `onAcquire has not completed for ${shardsLoading} of this node's shards`;
    if (hasStoppedServing(handle, view)) return "the node's lease has expired";
    return isResumeDue() ? "onResume has not been called yet for this node's shards" : undefined;
  }
  if (waiting !== undefined) return `the node is ${state}; ${waiting.advice}`;
  switch (state) {
    case 'Joining':
      return leader === undefined
        ? 'the node is Joining and is looking for other nodes in its cluster'
        : 'the node has found its cluster, and is waiting for its first shards';
    case 'Voting':
      return leader === undefined
        ? 'the cluster has no leader'
        : `the leader ${leader} has not renewed this node's lease`;
    case 'Resharding':
      return 'shards are being assigned to their owners';
    case 'Draining':
      return 'the node is drained or stopping, so it takes no shards';
    default:
      return `the node is ${state}`;
  }
}
