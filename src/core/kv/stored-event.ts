/** Reads the events in the history. */
import type { KeyValue, KvEvent, Revision } from '../../model/kv/kv.ts';
import { type CellAddress, NO_CELL } from './cells.ts';
import type { Records } from './records.ts';

/** An event that is read lazily from its record. It is valid until the next write. */
export class StoredEvent {
  readonly #records: Records;
  readonly #address: CellAddress;
  readonly #compacted: Revision;

  constructor(records: Records, address: CellAddress, compacted: Revision) {
    this.#records = records;
    this.#address = address;
    this.#compacted = compacted;
  }

  get revision(): Revision {
    return this.#records.modRevision(this.#address);
  }

  get kind(): KvEvent['kind'] {
    return this.#records.isDeletion(this.#address) ? 'delete' : 'put';
  }

  get key(): Uint8Array {
    return this.#records.keyView(this.#address);
  }

  get kv(): KeyValue {
    return this.#records.read(this.#address);
  }

  /** Like `kv`, but without copying. The bytes are valid until the store changes. */
  get view(): KeyValue {
    return this.#records.view(this.#address);
  }

  /**
   * The key's value before this revision. It is undefined if that value has been compacted, or if this event created
   * the key, even if the key was deleted earlier in the same revision.
   */
  get prev(): KeyValue | undefined {
    const address = this.#previous();
    return address === NO_CELL ? undefined : this.#records.read(address);
  }

  /** The event without any copies. The bytes are valid until the store changes. */
  viewAsEvent(withPrev: boolean): KvEvent {
    const { kind, view: kv } = this;
    const address = withPrev ? this.#previous() : NO_CELL;
    return address === NO_CELL ? { kind, kv } : { kind, kv, prev: this.#records.view(address) };
  }

  #previous(): CellAddress {
    const { revision } = this;
    if (revision <= this.#compacted || this.#records.createRevision(this.#address) === revision) return NO_CELL;
    let address = this.#records.previous(this.#address);
    while (address !== NO_CELL && this.#records.modRevision(address) === revision)
      address = this.#records.previous(address);
    return address === NO_CELL || this.#records.isDeletion(address) ? NO_CELL : address;
  }
}
