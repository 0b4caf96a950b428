/** The state that all of the server's sessions share. */
import type { AgentEventSource } from '../../model/gossip/agent-event.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { AgentFacts } from './agent-stats.ts';
import type { LogLines } from './log-lines.ts';
import type { ReportFailure } from '../../model/node/contained-failures.ts';

export interface ResolvedAddresses {
  readonly endpoints: readonly Endpoint[];
  /** One message for each name that could not be resolved. */
  readonly failures: readonly string[];
}

export interface RpcHost {
  readonly handle: NodeHandle;
  /** The key that clients must send, or undefined if none is required. */
  readonly authKey: string | undefined;
  /** The source of events for streams. */
  readonly events: AgentEventSource;
  readonly facts: AgentFacts;
  readonly log: LogLines;
  readonly reportFailure: ReportFailure;
  readonly counts: RpcCounts;
  /** Resolves names and addresses, with or without ports. Never rejects. */
  readonly resolve: (addresses: readonly string[]) => Promise<ResolvedAddresses>;
  /** Starts a graceful stop of the node, which closes this server. */
  readonly leave: () => void;
  /** Returns a query number that is unique within this node. */
  readonly nextQuery: () => number;
}

/** The reason why the server closed a connection. */
export type DisconnectReason = 'malformed' | 'timeout' | 'clogged' | 'unknownCommand' | 'tooMany';

export interface RpcStats {
  readonly open: number;
  readonly accepted: number;
  readonly requests: number;
  /** The number of records dropped because clients were too slow. */
  readonly recordsLost: number;
  readonly wrongKeys: number;
  readonly cut: Readonly<Record<DisconnectReason, number>>;
}

export class RpcCounts {
  readonly #cut: Record<DisconnectReason, number> = {
    malformed: 0,
    timeout: 0,
    clogged: 0,
    unknownCommand: 0,
    tooMany: 0,
  };
  #accepted = 0;
  #requests = 0;
  #recordsLost = 0;
  #wrongKeys = 0;

  onAccepted(): void {
    this.#accepted += 1;
  }

  onRequest(): void {
    this.#requests += 1;
  }

  onLost(): void {
    this.#recordsLost += 1;
  }

  onWrongKey(): void {
    this.#wrongKeys += 1;
  }

  onCut(reason: DisconnectReason): void {
    this.#cut[reason] += 1;
  }

  reading(open: number): RpcStats {
    return {
      open,
      accepted: this.#accepted,
      requests: this.#requests,
      recordsLost: this.#recordsLost,
      wrongKeys: this.#wrongKeys,
      cut: { ...this.#cut },
    };
  }
}
