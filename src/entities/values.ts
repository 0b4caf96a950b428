/** Encodes an entity's state, arguments and results. */
import { EncodingError, encodeValue as encode } from '../api/value-codec.ts';
import { EntityError } from './errors.ts';

export { containsNaN, decodeValue, REFERENCE_PROTOTYPE } from '../api/value-codec.ts';

/** Encodes a value of at most `bytesMax` bytes, or throws an `EntityError` that refers to the value as `name`. */
export function encodeValue(value: unknown, name: string, bytesMax: number): string {
  try {
    return encode(value, name, bytesMax);
  } catch (error) {
    if (!(error instanceof EncodingError)) throw error;
    throw new EntityError(error.reason === 'size' ? 'FUNK_TOO_LARGE' : 'FUNK_UNSUPPORTED_VALUE', error.message);
  }
}
