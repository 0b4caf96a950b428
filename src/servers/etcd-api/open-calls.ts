/** Tracks long-running calls, so that the server can end them when their callers lose access. */
import type { GrpcCall } from '../../io/grpc/grpc-call.ts';
import type { GrpcStatus } from '../../io/grpc/status.ts';

const SWEEP_THRESHOLD_MIN = 1_000;

export class OpenCalls {
  readonly #calls: Set<GrpcCall> = new Set();
  /**
   * The set size that triggers a sweep of finished calls. A sweep is needed because calls do not report when they
   * finish.
   */
  #sizeMax: number = SWEEP_THRESHOLD_MIN;

  add(call: GrpcCall): void {
    this.#calls.add(call);
    if (this.#calls.size <= this.#sizeMax) return;
    for (const one of this.#calls) if (one.isOver) this.#calls.delete(one);
    this.#sizeMax = 2 * this.#calls.size + SWEEP_THRESHOLD_MIN;
  }

  /** Ends the calls for which `statusOf` returns a status, and notifies their methods as if they had been canceled. */
  end(statusOf: (call: GrpcCall) => GrpcStatus | undefined): void {
    for (const call of this.#calls) {
      const status = call.isOver ? undefined : statusOf(call);
      if (call.isOver || status !== undefined) this.#calls.delete(call);
      if (status === undefined) continue;
      const { onCancel } = call;
      call.end(status);
      try {
        onCancel?.();
      } catch (error) {
        call.fail(error);
      }
    }
  }
}
