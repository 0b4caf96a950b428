/** Adapts a data directory that holds whole snapshots in memory to a node that writes and reads them in parts. */
import { assert, present } from '../base/assert.ts';
import { concatBytes, EMPTY_BYTES } from '../base/bytes.ts';
import type { ClusterEffect, ClusterInput } from '../core/cluster/messages.ts';
import { type DraftName, PART_BYTES } from '../model/snapshot-parts.ts';

type SnapshotEffect = Extract<ClusterEffect, { kind: 'saveSnapshot' | 'installSnapshot' }>;

export class MemoryDrafts {
  readonly #drafts: Map<DraftName, { readonly size: number; readonly parts: Uint8Array[] }> = new Map();
  #installed: Uint8Array = EMPTY_BYTES;

  /** Performs a request, and returns the input that reports its completion. */
  perform({ id, request }: Extract<ClusterEffect, { kind: 'snapshotPart' }>): ClusterInput {
    if (request.kind === 'discard') this.#drafts.delete(request.draft);
    if (request.kind === 'write') {
      if (request.offset === 0) this.#drafts.set(request.draft, { size: request.size, parts: [] });
      present(this.#drafts.get(request.draft), 'a draft must start at offset 0').parts.push(request.bytes);
    }
    const isRead = request.kind === 'read';
    const bytes = isRead ? this.#installed.subarray(request.offset, request.offset + PART_BYTES) : EMPTY_BYTES;
    return { kind: 'snapshotPartDone', id, bytes };
  }

  /** Returns the effect with the whole snapshot in place of its draft. */
  withBytes<Effect extends SnapshotEffect>(effect: Effect): Effect {
    if (effect.draft === undefined) return effect;
    const { size, parts } = present(this.#drafts.get(effect.draft), 'a draft must be written before it is used');
    const bytes = concatBytes(parts);
    assert(bytes.length === size, 'a draft must be complete before it is used');
    this.#drafts.delete(effect.draft);
    if (effect.kind === 'installSnapshot') this.#installed = bytes;
    return { ...effect, bytes };
  }
}
