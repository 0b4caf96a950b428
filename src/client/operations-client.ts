/** What operators ask of the nodes of a running cluster: `client.operations`. */
import type { ReadEventsResponse__Output } from '../gen/funk/v1/ReadEventsResponse.ts';
import type { ReloadResponse__Output } from '../gen/funk/v1/ReloadResponse.ts';
import { fields, listOf, optional, text } from '../base/arguments.ts';
import { checkArguments } from '../api/checked-methods.ts';
import { count } from '../api/shared-checks.ts';
import type { Protos } from '../api/management/protos.ts';
import type { CallableMethod } from '../api/management/unary-call.ts';
import { CALL_OPTIONS } from './client-arguments.ts';
import type { ManagementCallOptions } from './client-options.ts';

export interface EventFilter {
  /** How far back to look, in milliseconds. Default: all retained events. */
  readonly sinceMs?: number;
  /**
   * The kinds of events to return: `member`, `leader`, `map`, `command`, `refusal`, `voters`, `node` or `warning`.
   * Default: all.
   */
  readonly kinds?: readonly string[];
  /** Returns only this many of the newest events, at most 10,000. Default: 1,000. */
  readonly limit?: number;
}

/** @deprecated Use {@link EventFilter}. */
export interface EventQuestion extends EventFilter {}

type Call = <Request, Response>(
  method: CallableMethod<Request, Response>,
  request: Request,
  options?: ManagementCallOptions,
) => Promise<Response>;

/** Calls reject as those of the client do. */
export class OperationsClient {
  static {
    checkArguments(OperationsClient, {
      rejecting: {
        events: {
          question: optional(
            fields({ sinceMs: optional(count), kinds: optional(listOf(text)), limit: optional(count) }),
          ),
          options: CALL_OPTIONS,
        },
        pause: { pause: fields({ holder: text, reason: text, forMs: count }), options: CALL_OPTIONS },
        resume: { holder: text, options: CALL_OPTIONS },
        reload: { node: optional(text), options: CALL_OPTIONS },
      },
      throwing: {},
    });
  }

  readonly #methods: Protos['operations'];
  readonly #call: Call;

  /** Use `operations` of a management client. */
  constructor(methods: Protos['operations'], call: Call) {
    this.#methods = methods;
    this.#call = call;
  }

  /**
   * Pauses voluntary moves of shards and votes for `forMs`, one second to seven days; shards of dead nodes move all the same. Again by the same holder, it
   * replaces its pause. Resolves with the leader's id.
   */
  async pause(
    {
      holder,
      reason,
      forMs,
    }: {
      /** A name of 1 to 64 bytes, which is also needed to resume. */
      readonly holder: string;
      /** Why moves are paused, for other operators. */
      readonly reason: string;
      /** How long the pause lasts, in milliseconds, from 1 second to 7 days. */
      readonly forMs: number;
    },
    options?: ManagementCallOptions,
  ): Promise<string> {
    return (await this.#call(this.#methods.Pause, { holder, reason, forMs }, options)).leaderId;
  }

  /** Ends the pause of a holder. Moves go on when the last one has ended. Resolves with the leader's id. */
  async resume(holder: string, options?: ManagementCallOptions): Promise<string> {
    return (await this.#call(this.#methods.Resume, { holder }, options)).leaderId;
  }

  /** Makes this node, or `node`, read its settings, keys and certificates again. */
  reload(node = '', options?: ManagementCallOptions): Promise<ReloadResponse__Output> {
    return this.#call(this.#methods.Reload, { nodeId: node }, options);
  }

  /** What this node has seen happen in its cluster, the oldest first. */
  events(question: EventFilter = {}, options?: ManagementCallOptions): Promise<ReadEventsResponse__Output> {
    const { sinceMs = 0, kinds = [], limit = 0 } = question;
    return this.#call(this.#methods.ReadEvents, { sinceMs, kinds: [...kinds], limit }, options);
  }
}
