/**
 * The base class for errors that callers can handle. `code` is stable, whereas the message is meant for humans and may
 * change.
 */
export abstract class FunkError extends Error {
  abstract readonly code: string;

  constructor(message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = new.target.name;
  }
}

/** Thrown when bytes are not in the expected format. */
export class DecodeError extends FunkError {
  readonly code = 'FUNK_DECODE';
}
