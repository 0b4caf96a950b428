/** Sends requests at a fixed rate, whether or not the earlier ones have completed, so that a backlog shows. */
import { setTimeout as sleep } from 'node:timers/promises';

/** A request hangs if it is this much overdue after the load has ended. */
const HANG_MS = 45_000;
const ERROR_LENGTH_MAX = 140;

export interface LoadShape {
  readonly perSecond: number;
  /** The number of requests that arrive together. Default: 1. */
  readonly burst?: number;
  /** The number of requests after which the load ends early. */
  readonly requestsMax?: number;
  /** How long a request is meant to take, if it is a long one. */
  readonly durationMs?: number;
}

export interface LoadResult {
  readonly sent: number;
  /** The latencies of the successful requests after the warm-up, counted from when each was due. */
  readonly latenciesMs: readonly number[];
  /** The number of failures of each kind, including hangs and those of the warm-up. */
  readonly errors: Readonly<Record<string, number>>;
}

/** Describes an error without the addresses, keys and times that differ between its occurrences. */
export function errorKind(error: unknown): string {
  // fetch() reports every network error as a TypeError with a cause.
  if (error instanceof TypeError && error.cause !== undefined) return errorKind(error.cause);
  const { code, message = String(error) } = Object(error) as { code?: unknown; message?: string };
  const text = (message.split('\n')[0] ?? '').replaceAll(/\d+(?:[.:]\d+)*/g, 'N').slice(0, ERROR_LENGTH_MAX);
  return code === undefined ? text : `${String(code)}: ${text}`;
}

export class Load {
  readonly #shape: LoadShape;
  readonly #request: (index: number) => Promise<unknown>;
  readonly #startedAt: number = performance.now();
  readonly #measuredFrom: number;
  readonly #pending: Set<Promise<void>> = new Set();
  readonly #latenciesMs: number[] = [];
  readonly #errors: Record<string, number> = {};
  #sent = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(shape: LoadShape, warmUpMs: number, request: (index: number) => Promise<unknown>) {
    this.#shape = shape;
    this.#request = request;
    this.#measuredFrom = this.#startedAt + warmUpMs;
    this.#sendDue();
  }

  /** Stops sending, and waits for the pending requests. */
  async finish(): Promise<LoadResult> {
    clearTimeout(this.#timer);
    const deadline = sleep(HANG_MS + (this.#shape.durationMs ?? 0), undefined, { ref: false });
    await Promise.race([Promise.all(this.#pending), deadline]);
    if (this.#pending.size > 0) this.#errors['the request hangs'] = this.#pending.size;
    return { sent: this.#sent, latenciesMs: this.#latenciesMs, errors: this.#errors };
  }

  #nextDueAt(): number {
    const { perSecond, burst = 1 } = this.#shape;
    return this.#startedAt + ((this.#sent - (this.#sent % burst)) * 1_000) / perSecond;
  }

  #sendDue(): void {
    const now = performance.now();
    while (this.#nextDueAt() <= now) {
      if (this.#sent === this.#shape.requestsMax) return;
      const dueAt = this.#nextDueAt();
      this.#sent += 1;
      const request = this.#send(this.#sent, dueAt);
      this.#pending.add(request);
      void request.then(() => this.#pending.delete(request));
    }
    this.#timer = setTimeout(() => this.#sendDue(), Math.max(1, Math.ceil(this.#nextDueAt() - performance.now())));
  }

  async #send(index: number, dueAt: number): Promise<void> {
    try {
      await this.#request(index);
      if (dueAt >= this.#measuredFrom) this.#latenciesMs.push(performance.now() - dueAt);
    } catch (error) {
      const kind = errorKind(error);
      this.#errors[kind] = (this.#errors[kind] ?? 0) + 1;
    }
  }
}
