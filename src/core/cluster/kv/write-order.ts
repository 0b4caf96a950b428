/**
 * Keeps a pipelined write out of the log until it is certain to be applied after the writes that it follows (raft.md
 * 6.4). Only the leader checks this.
 */
import type { WriteId } from '../../../model/kv/kv.ts';
import { sessionMarkOf } from '../../../wire/kv/batch.ts';
import { type OpenRequest, type PendingRequests, refused } from './pending-requests.ts';

export interface LogContents {
  /** Returns true if the write has been applied, and its session still has the reply. */
  isApplied(write: WriteId): boolean;
  /** Returns the requests of each entry that was proposed in the current term, and has not been applied yet. */
  proposed(): readonly (readonly OpenRequest[])[];
}

export class WriteOrder {
  readonly #log: LogContents;
  readonly #pending: Pick<PendingRequests, 'respond'>;
  readonly #namesByEntry: WeakMap<readonly OpenRequest[], ReadonlySet<string>> = new WeakMap();
  /** The writes that wait until an earlier one has been applied. */
  readonly #deferred: OpenRequest[] = [];
  readonly #deferredNames: Set<string> = new Set();

  constructor(log: LogContents, pending: Pick<PendingRequests, 'respond'>) {
    this.#log = log;
    this.#pending = pending;
  }

  /** Returns the requests that may form the next entry. The others are deferred or rejected. */
  admit(requests: readonly OpenRequest[]): readonly OpenRequest[] {
    if (requests.every((open) => earlierWrites(open).length === 0)) return requests;
    const admitted: OpenRequest[] = [];
    const admittedNames = new Set<string>();
    const entries = [admittedNames, ...this.#log.proposed().map((entry) => this.#namesIn(entry))];
    const isProposed = (write: WriteId): boolean => entries.some((names) => names.has(nameOf(write)));
    for (const open of requests) {
      const own = idOf(open);
      const unapplied = earlierWrites(open).filter((write) => !this.#log.isApplied(write));
      // A proposed write is sent again if its session expires first. Only a write in the same session fails with it.
      if (unapplied.every((write) => write.session === own?.session && isProposed(write))) {
        admitted.push(open);
        admittedNames.add(nameOf(own));
      } else if (unapplied.every((write) => isProposed(write) || this.#deferredNames.has(nameOf(write)))) {
        this.#deferred.push(open);
        this.#deferredNames.add(nameOf(own));
      } else this.#pending.respond(open.caller, refused('BUSY', 'a write that this one must follow has not arrived'));
    }
    return admitted;
  }

  get deferred(): readonly OpenRequest[] {
    return this.#deferred;
  }

  /** Removes and returns the deferred writes. They must be checked again whenever a proposal has ended. */
  takeDeferred(): OpenRequest[] {
    if (this.#deferred.length > 0) this.#deferredNames.clear();
    return this.#deferred.splice(0);
  }

  #namesIn(entry: readonly OpenRequest[]): ReadonlySet<string> {
    return this.#namesByEntry.getOrInsertComputed(entry, () => new Set(entry.map((open) => nameOf(idOf(open)))));
  }
}

function earlierWrites({ request }: OpenRequest): readonly WriteId[] {
  return request.kind === 'item' ? (request.after ?? []) : [];
}

function idOf({ request }: OpenRequest): WriteId | undefined {
  return request.kind === 'item' ? sessionMarkOf(request.item) : undefined;
}

function nameOf(write: WriteId | undefined): string {
  return write === undefined ? '' : `${write.session}/${write.seq}`;
}
