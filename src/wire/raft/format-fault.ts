/**
 * Describes why stored data could not be read: either it is corrupt or its format is unknown. It is returned rather
 * than thrown, because no exceptions escape from `wire/`.
 */
import { DecodeError } from '../../base/errors.ts';
import { tryDecode } from '../decoded.ts';

/** The reason why stored data could not be read. It is returned, not thrown. */
export class FormatFault {
  /** The position of the fault, in bytes from the start of the input. */
  readonly offset: number;
  readonly reason: string;

  constructor(offset: number, reason: string) {
    this.offset = offset;
    this.reason = reason;
  }
}

/** Runs `read` and converts a `DecodeError` to a fault. Any other error is a bug and is rethrown. */
export function catchFormatFault<T>(offset: number, read: () => T): T | FormatFault {
  const result = tryDecode(read);
  return result instanceof DecodeError ? new FormatFault(offset, result.message) : result;
}
