/** Stops a `Coordination` together with the embedded node that it was created on. */
import { onAbort } from '../api/abortable.ts';
import { findHost, hostOf, type NodePart } from '../api/node-host.ts';
import type { NodeView } from '../model/node/node-view.ts';
import type { Context } from './context.ts';
import { StopQuorum } from './stop-quorum.ts';

/** The time for aborted work to return, so that it is not counted as a crash. */
const ABORTED_WAIT_MS = 1_000;
/** The time for the store to revoke the lease, which otherwise expires. */
const RELEASE_WAIT_MS = 1_000;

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
  onAbort(context.closed, () => void parts.delete(part));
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

  stopTakingWork(): void {
    const { work, timers } = this.#context;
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
      work.abortAll(`the node is stopping, and stopTimeoutMs (${this.#timeoutMs}) has passed`);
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
    context.work.abortAll('the node stopped before it had finished');
    await context.awaitAll([context.release()], this.#quorum.isPresent ? RELEASE_WAIT_MS : 0);
  }

  dispose(): void {
    this.stopTakingWork();
    this.#context.closeWithNode();
  }

  onNodeLost(): void {
    this.stopTakingWork();
    this.#context.work.abortAll('the node stopped before it had finished');
    this.#context.closeWithNode();
    // No node is left to revoke the lease, and the attempt would delay the calls in flight and the process's exit.
    this.#context.store.close();
  }
}
