/** gRPC status codes, and the wire encoding of status messages. */

export const STATUS = {
  ok: 0,
  cancelled: 1,
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  alreadyExists: 6,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  aborted: 10,
  outOfRange: 11,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  dataLoss: 15,
  unauthenticated: 16,
} as const;

export interface GrpcStatus {
  /** One of {@link STATUS}. */
  readonly code: number;
  readonly message: string;
  /** Additional trailers, with lowercase names and ASCII values. */
  readonly trailers?: Readonly<Record<string, string>>;
}

export const OK: GrpcStatus = { code: STATUS.ok, message: '' };
/** The status for a call that hit a bug. The error message appears only in the log. */
export const INTERNAL_ERROR: GrpcStatus = {
  code: STATUS.internal,
  message: "internal error; the request may have taken effect. See the node's log for details",
};

/** The maximum size of an encoded status message. The trailers must fit in one frame. */
const MESSAGE_BYTES_MAX = 4_096;

/**
 * Encodes the value of `grpc-message` as UTF-8, escaping everything except printable ASCII as `%XX`. A message that is
 * too long is truncated at a character boundary.
 */
export function encodeStatusMessage(message: string): string {
  if (message.length <= MESSAGE_BYTES_MAX && /^[ -$&-~]*$/.test(message)) return message;
  let text = '';
  for (const character of message.slice(0, MESSAGE_BYTES_MAX)) {
    const encoded = /^[ -$&-~]$/.test(character) ? character : percentEncoded(character);
    if (text.length + encoded.length > MESSAGE_BYTES_MAX) break;
    text += encoded;
  }
  return text;
}

function percentEncoded(character: string): string {
  const bytes = [...Buffer.from(character)];
  return bytes.map((byte) => `%${byte.toString(16).toUpperCase().padStart(2, '0')}`).join('');
}
