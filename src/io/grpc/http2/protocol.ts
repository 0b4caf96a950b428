/** HTTP/2 constants (RFC 9113), and the error that terminates a connection. */

export const FRAME = {
  data: 0,
  headers: 1,
  priority: 2,
  rstStream: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goaway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const;

export const FLAG = { ack: 1, endStream: 1, endHeaders: 4, padded: 8, priority: 0x20 } as const;

export const SETTING = {
  headerTableSize: 1,
  enablePush: 2,
  maxConcurrentStreams: 3,
  initialWindowSize: 4,
  maxFrameSize: 5,
  maxHeaderListSize: 6,
} as const;

export const ERROR = {
  none: 0,
  protocol: 1,
  flowControl: 3,
  streamClosed: 5,
  frameSize: 6,
  refusedStream: 7,
  cancel: 8,
  compression: 9,
  enhanceYourCalm: 11,
} as const;

/** The connection preface, which a client sends first. */
export const PREFACE: Buffer = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');

/**
 * Returns whether `bytes` matches the preface starting at `offset`. `bytes` may be shorter or longer than the rest of
 * the preface.
 */
export function matchesPreface(bytes: Buffer, offset = 0): boolean {
  const size = Math.min(bytes.length, PREFACE.length - offset);
  return PREFACE.compare(bytes, 0, size, offset, offset + size) === 0;
}

export const FRAME_HEADER_BYTES = 9;
export const SETTING_BYTES = 6;
/** The maximum frame payload size in both directions. Every HTTP/2 peer is required to accept frames of this size. */
export const FRAME_BYTES_MAX = 16_384;
/** The initial flow-control window size for streams and connections. */
export const DEFAULT_WINDOW = 65_535;
export const WINDOW_MAX = 0x7fff_ffff;
export const STREAM_ID_MAX = 0x7fff_ffff;

/**
 * A protocol or limit violation that terminates the connection. It is thrown while the peer's data is being read, and
 * caught by `Connection.receive`.
 */
export class Http2Fault extends Error {
  readonly errorCode: number;

  constructor(errorCode: number, message: string) {
    super(message);
    this.errorCode = errorCode;
  }
}

export function writeFrameHeader(
  bytes: Buffer,
  at: number,
  frame: { readonly type: number; readonly flags: number; readonly id: number; readonly length: number },
): void {
  const { type, flags, id, length } = frame;
  bytes[at] = length >>> 16;
  bytes[at + 1] = length >>> 8;
  bytes[at + 2] = length;
  bytes[at + 3] = type;
  bytes[at + 4] = flags;
  bytes[at + 5] = id >>> 24;
  bytes[at + 6] = id >>> 16;
  bytes[at + 7] = id >>> 8;
  bytes[at + 8] = id;
}

/** Returns the settings in a SETTINGS frame, in order. Throws {@link Http2Fault} if one is invalid (RFC 9113 6.5.2). */
export function readSettings(payload: Buffer): (readonly [name: number, value: number])[] {
  if (payload.length % SETTING_BYTES !== 0) throw new Http2Fault(ERROR.frameSize, 'invalid SETTINGS frame size');
  return Array.from({ length: payload.length / SETTING_BYTES }, (_, at) => {
    const name = payload.readUInt16BE(at * SETTING_BYTES);
    const value = payload.readUInt32BE(at * SETTING_BYTES + 2);
    if (name === SETTING.enablePush && value > 1) throw protocolError('ENABLE_PUSH is neither 0 nor 1');
    if (name === SETTING.maxFrameSize && (value < FRAME_BYTES_MAX || value > 0xff_ffff))
      throw protocolError('MAX_FRAME_SIZE is out of range');
    if (name === SETTING.initialWindowSize && value > WINDOW_MAX)
      throw new Http2Fault(ERROR.flowControl, 'INITIAL_WINDOW_SIZE is out of range');
    return [name, value];
  });
}

/** Returns the start and end of the payload without its padding. */
export function unpadded(flags: number, bytes: Buffer, from: number, to: number): [from: number, to: number] {
  if ((flags & FLAG.padded) === 0) return [from, to];
  const padding = bytes[from] as number;
  if (from === to || from + 1 + padding > to) throw protocolError('the padding is longer than the frame payload');
  return [from + 1, to - padding];
}

export function protocolError(message: string): Http2Fault {
  return new Http2Fault(ERROR.protocol, message);
}
