import { abbreviated } from './abbreviated.ts';

/** A message that is longer than this quotes huge input, or lists many problems. */
const UNCHANGED_CHARS_MAX = 2_000;
const MESSAGE_CHARS_MAX = 8_000;

/**
 * The base class for errors that callers can handle. `code` is stable, whereas the message is meant for humans and may
 * change.
 */
export abstract class FunkError extends Error {
  abstract readonly code: string;

  constructor(message: string, options?: ErrorOptions) {
    super(message.length > UNCHANGED_CHARS_MAX ? abbreviated(message, MESSAGE_CHARS_MAX) : message, options);
    this.name = new.target.name;
  }
}

/** Thrown when bytes are not in the expected format. */
export class DecodeError extends FunkError {
  readonly code = 'FUNK_DECODE';
}
