/** Stops a `Coordination` together with the embedded node that it was created on. */
import { onAbort } from '../api/abortable.ts';
import { findHost, hostOf, type NodePart } from '../api/node-host.ts';
import type { NodeView } from '../model/node/node-view.ts';
import type { Context } from './context.ts';
import { StopErrors } from './stop-errors.ts';
import { StopQuorum } from './stop-quorum.ts';

/** The time for aborted work to return, so that it is not counted as a crash. */
const ABORTED_WAIT_MS = 1_000;
/** The time for the store to revoke the lease, which otherwise expires. */
const RELEASE_WAIT_MS = 1_000;
/** By default, pm2 kills a process this long after its signal. */
const PM2_KILL_MS = 1_600;
/**
 * How long rejections are held back. A program that does not handle them must clean up before they arrive, and one that
 * awaits them cleans up afterward, so each gets half of pm2's time.
 */
const CLEANUP_MS = PM2_KILL_MS / 2;

/** A node's coordinations share one instance, so that its stop is reported once. */
const STOP_ERRORS: WeakMap<EmbeddedNode, StopErrors> = new WeakMap();

interface EmbeddedNode {
  readonly state: string;
  view(): NodeView;
}

/** Does nothing unless `source` is a `FunkNode`. */
export function stopWithNode(source: unknown, context: Context, timeoutMs: number): void {
  const parts = findHost(source)?.parts;
  if (parts === undefined || context.closing.aborted) return;
  const part = new CoordinationPart(source as EmbeddedNode, context, timeoutMs);
  parts.add(part);
  onAbort(context.closed, () => {
    // If the application closes the coordination during the stop, the time for its errors must still start.
    if (context.stopErrors === undefined) parts.delete(part);
  });
}

class CoordinationPart implements NodePart {
  readonly #node: EmbeddedNode;
  readonly #context: Context;
  readonly #timeoutMs: number;
  readonly #quorum: StopQuorum;
  #startedAt = Number.POSITIVE_INFINITY;

  constructor(node: EmbeddedNode, context: Context, timeoutMs: number) {
    this.#node = node;
    this.#context = context;
    this.#timeoutMs = timeoutMs;
    this.#quorum = new StopQuorum(context, () => (node.state === 'Invalid' ? undefined : node.view()));
  }

  get #deadline(): number {
    return this.#startedAt + this.#timeoutMs;
  }

  stopTakingWork(isServingRequests = false): void {
    const { work, timers } = this.#context;
    if (isServingRequests) this.#context.cleanupEndsAt = 0;
    if (work.stopping.aborted) return;
    this.#startedAt = timers.now();
    work.stopTaking();
    // Tasks need the quorum for their last checkpoints.
    if (!work.isIdle || hostOf(this.#node).taskSets.size > 0) this.#quorum.announceWork();
  }

  async finishWork(): Promise<void> {
    const context = this.#context;
    const { work, timers } = context;
    this.stopTakingWork();
    await context.awaitWork(Math.max(0, this.#deadline - timers.now()));
    if (!work.isIdle && !context.closed.aborted) {
      this.#recordErrors();
      this.#abortWork(`the node is stopping, and stopTimeoutMs (${this.#timeoutMs}) has passed`);
      await context.awaitAll([work.whenIdle()], ABORTED_WAIT_MS);
    }
  }

  awaitOtherNodes(): Promise<void> {
    // A coordination that was created during the stop has no deadline.
    this.stopTakingWork();
    return this.#quorum.awaitOthers(this.#deadline + ABORTED_WAIT_MS);
  }

  async release(): Promise<void> {
    const context = this.#context;
    this.#recordErrors();
    this.#abortWork('the node stopped before it had finished');
    await context.awaitAll([context.release()], this.#quorum.isPresent ? RELEASE_WAIT_MS : 0);
  }

  dispose(): void {
    this.#recordErrors().onStopped();
    this.#close();
  }

  onNodeLost(hasFailed: boolean): void {
    this.#context.hasLostNode = true;
    // After a failure, an error that nothing handles must still end the process, so that its supervisor restarts it.
    if (!hasFailed) this.#recordErrors().onStopped();
    this.stopTakingWork();
    this.#abortWork('the node stopped before it had finished');
    this.#close();
  }

  #abortWork(why: string): void {
    const { work, stopErrors } = this.#context;
    work.abortAll(why, (error) => stopErrors?.add(error));
  }

  #recordErrors(): StopErrors {
    const errors = STOP_ERRORS.get(this.#node) ?? new StopErrors();
    STOP_ERRORS.set(this.#node, errors);
    this.#context.stopErrors = errors;
    return errors;
  }

  #close(): void {
    this.stopTakingWork();
    const stopMs = this.#context.timers.now() - this.#startedAt;
    // The delay counts from the start of the stop, unless pm2 would have killed the process by now anyway.
    const cleanupMs = stopMs < PM2_KILL_MS ? CLEANUP_MS - stopMs : CLEANUP_MS;
    // The calls of a node that has never run have always failed at once.
    this.#context.closeWithNode(this.#node.state === 'Invalid' ? 0 : cleanupMs);
  }
}
