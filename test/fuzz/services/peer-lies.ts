/** Generates variations of the messages between nodes, including the Raft, lease and key-value messages inside them. */
import { DecodeError } from '../../../src/base/errors.ts';
import type { RaftMessage } from '../../../src/core/raft/messages.ts';
import type { PeerMessage } from '../../../src/wire/peer/peer-message.ts';
import { decodeRaftMessage, encodeRaftMessage } from '../../../src/wire/raft/rpc.ts';
import { decodeLeaseMessage, encodeLeaseMessage } from '../../../src/wire/sharding/lease.ts';
import type { AwkwardValues } from '../awkward-values.ts';
import { mutate } from '../mutate.ts';
import { kvItems } from '../state-seeds.ts';
import { encodeVaried, type Variation } from './variation.ts';

/** Returns the key by which samples are grouped, so that rare messages are picked as often as heartbeats. */
export function kindOf(message: PeerMessage): string {
  return message.kind === 'raft' || message.kind === 'lease'
    ? `${message.kind} ${message.bytes.subarray(0, 2).join()}`
    : message.kind;
}

export class PeerLies {
  readonly #items: readonly Uint8Array[] = kvItems();
  readonly #encodeRaft: (message: RaftMessage) => Uint8Array;

  constructor(encodeRaft: (message: RaftMessage) => Uint8Array = encodeRaftMessage) {
    this.#encodeRaft = encodeRaft;
  }

  /** Encodes a variation of `sample`, or occasionally a mutated key-value write instead. */
  about(
    values: AwkwardValues,
    sample: PeerMessage,
    how: Variation,
    encode: (message: PeerMessage) => Uint8Array,
  ): Uint8Array {
    if (values.chance(0.2)) {
      const seed = values.pick(this.#items);
      const item = values.chance(0.3) ? seed : mutate(values.random, seed, values.pick(this.#items));
      return encode({
        kind: 'kvRequests',
        hops: 0,
        requests: [{ id: values.below(1_000), request: { kind: 'item', item } }],
      });
    }
    if (sample.kind === 'raft') {
      const inner = decodeRaftMessage(sample.bytes);
      if (inner instanceof DecodeError) return encode(sample);
      return encode({ ...sample, bytes: encodeVaried(values, inner, how, this.#encodeRaft) });
    }
    if (sample.kind !== 'lease') return encodeVaried(values, sample, how, encode);
    const inner = decodeLeaseMessage(sample.bytes);
    return encode(
      inner instanceof DecodeError
        ? sample
        : { ...sample, bytes: encodeVaried(values, inner, how, encodeLeaseMessage) },
    );
  }
}
