/**
 * Encodes the network coordinate in an ack, as a version byte followed by a map. Durations are in seconds. See
 * serf-wire.md 18.3.
 */
import type { NetworkCoordinate } from '../../model/gossip/gossip-request.ts';
import { MsgpackReader } from '../msgpack/reader.ts';
import { MsgpackWriter } from '../msgpack/writer.ts';
import { tryDecodeSerf, type SerfDecodeFailure } from './messages.ts';

const VERSION = 1;
/**
 * The maximum number of dimensions to decode. It is higher than the 8 that real coordinates have, so that the caller
 * can report a dimension mismatch.
 */
const DIMENSIONS_MAX = 64;

interface Fields {
  readonly Adjustment: number;
  readonly Error: number;
  readonly Height: number;
  readonly Vec: readonly number[];
}

const ZERO: Fields = { Adjustment: 0, Error: 0, Height: 0, Vec: [] };

export function encodeCoordinatePayload({ adjustment, error, height, vec }: NetworkCoordinate): Uint8Array {
  const out = new MsgpackWriter(160).u8(VERSION).mapHeader(4);
  out.text('Adjustment').float64(adjustment).text('Error').float64(error).text('Height').float64(height);
  out.text('Vec').arrayHeader(vec.length);
  for (const part of vec) out.float64(part);
  return out.finish();
}

/** Decodes a coordinate, and returns a failure instead of throwing. The caller must validate the values. */
export function decodeCoordinatePayload(
  bytes: Uint8Array,
): { readonly kind: 'coordinate'; readonly coordinate: NetworkCoordinate } | SerfDecodeFailure {
  return tryDecodeSerf(() => {
    const reader = new MsgpackReader(bytes);
    const version = reader.byte();
    if (version !== VERSION)
      return { kind: 'undecodable', reason: `unsupported coordinate payload version ${version}` };
    const { Adjustment, Error, Height, Vec } = reader.struct<Fields>(
      {
        Adjustment: (r) => r.float64(),
        Error: (r) => r.float64(),
        Height: (r) => r.float64(),
        Vec: (r) => r.array((item) => item.float64(), DIMENSIONS_MAX),
      },
      ZERO,
    );
    return { kind: 'coordinate', coordinate: { vec: Vec, error: Error, adjustment: Adjustment, height: Height } };
  });
}
