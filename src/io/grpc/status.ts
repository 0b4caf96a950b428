/** How a call ends, and the text of it on the wire. */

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
  /** Further trailers; names in lower case, values in ASCII. */
  readonly trailers?: Readonly<Record<string, string>>;
}

export const OK: GrpcStatus = { code: STATUS.ok, message: '' };
/** Ends a call that hit a bug. The text of the error stays in the log. */
export const INTERNAL_ERROR: GrpcStatus = {
  code: STATUS.internal,
  message: 'internal error; the request may have taken effect, and the log of the node has details',
};

/** Of an encoded message. The trailers must fit into one frame. */
const MESSAGE_BYTES_MAX = 4_096;

/** The value of `grpc-message`: UTF-8, all but printable ASCII as `%XX`. What is too long is cut between two characters. */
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
