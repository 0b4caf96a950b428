/** Records the calls and results of all key-value clients, which history/witness.ts compares with the log. */
import type { ClusterId } from '../../../src/model/ids.ts';
import type { KvReply } from '../../../src/model/kv/kv.ts';
import { decodeCommand } from '../../../src/wire/command/command.ts';
import { decodeKvBatch } from '../../../src/wire/kv/batch.ts';
import { CommittedLog } from '../checkers/committed-log.ts';
import {
  type RecordedKvCall,
  judgeByLog,
  type JudgedRequest,
  type KvEntry,
  type WitnessStats,
} from '../history/witness.ts';
import type { Simulation } from '../world/simulation.ts';

export interface OpenKv<Request extends JudgedRequest = JudgedRequest> {
  readonly client: number;
  readonly request: Request;
  readonly call: number;
}

export class KvRecord {
  readonly #asked: RecordedKvCall[] = [];
  readonly #open: Set<OpenKv> = new Set();
  #clock = 0;

  /** Records the first attempt of a call. Retries count as the same call. */
  called<Request extends JudgedRequest>(client: number, request: Request): OpenKv<Request> {
    const open = { client, request, call: this.#clock++ };
    this.#open.add(open);
    return open;
  }

  /**
   * Records the result of a call. `none` means that it definitely had no effect, and undefined means that the outcome
   * is unknown.
   */
  ended(open: OpenKv, reply: KvReply | 'none' | undefined): void {
    if (!this.#open.delete(open)) return;
    const end = reply === undefined ? Number.POSITIVE_INFINITY : this.#clock++;
    this.#asked.push({ ...open, return: end, reply });
  }

  /** Throws a violation if a result contradicts the log. Returns undefined if no process has seen the whole log. */
  judge(simulation: Simulation, clusterId: ClusterId | undefined): WitnessStats | undefined {
    for (const open of this.#open) this.ended(open, undefined);
    const log = logOf(simulation, clusterId);
    return log === undefined ? undefined : judgeByLog(log, this.#asked);
  }
}

/** Returns all key-value entries that the cluster has committed, as observed when they were committed. */
export function logOf(simulation: Simulation, clusterId: ClusterId | undefined): KvEntry[] | undefined {
  const committed = simulation.checkers.find((checker) => checker instanceof CommittedLog);
  const entries = committed?.entriesOf(clusterId);
  if (entries === undefined) return undefined;
  return entries.flatMap(({ index, term, kind, data }): KvEntry[] => {
    const command = kind === 'command' ? decodeCommand(data) : undefined;
    if (command?.kind === 'create' && command.raisesTokens === true) {
      // The first revision is the number of microseconds since 2025 (fencing-tokens.md).
      const revision = (command.createdMs - Date.UTC(2025, 0)) * 1_000;
      return [{ index, term, batch: { timeMs: 0, items: [{ kind: 'raiseRevision', revision }] } }];
    }
    return command?.kind === 'kv' ? [{ index, term, batch: decodeKvBatch(command.bytes) }] : [];
  });
}
