/** A gRPC call that can wait for a connection, and move to another one if the server has not accepted it. */
import { type ChannelInterface, Metadata, type StatusObject, status } from '@grpc/grpc-js';

export type ChannelCall = ReturnType<ChannelInterface['createCall']>;
type Listener = Parameters<ChannelCall['start']>[1];
type MessageContext = Parameters<ChannelCall['sendMessageWithContext']>[0];
type Credentials = Parameters<ChannelCall['setCredentials']>[0];

/** A stream that continues to write after this many bytes cannot be sent again. */
const KEPT_BYTES_MAX = 4 * 1024 * 1024;
export const CHANNEL_CLOSED = 'Channel closed before call started';
const NOT_ACCEPTED: readonly string[] = [
  CHANNEL_CLOSED,
  'Stream refused by server',
  // Node.js reports the refusal to a pending write first.
  'Write error: Stream closed with error code NGHTTP2_REFUSED_STREAM',
];

/**
 * Returns true if grpc-js reports that no server has processed the call. A server can relay the same words from a call
 * of its own, but a status that is the whole response has a content type.
 */
export function wasNotAccepted(result: StatusObject): boolean {
  if (result.code === status.OK || result.metadata.get('content-type').length > 0) return false;
  return (result.code === status.UNAVAILABLE && NOT_ACCEPTED.includes(result.details)) || isOutOfStreamIds(result);
}

/** Recognizes `ERR_HTTP2_OUT_OF_STREAMS`, of which grpc-js passes on only the message. */
export function isOutOfStreamIds({ details }: StatusObject): boolean {
  return details.includes('No stream ID is available');
}

interface AttemptListener {
  /** Called if the server has not accepted the attempt. It either continues the call again, or returns false. */
  readonly resend: (result: StatusObject) => boolean;
  readonly onAccepted: () => void;
  readonly onMessage: () => void;
}

interface Attempt {
  readonly call: ChannelCall;
  readonly listener: AttemptListener;
  /** The index of the next message to send. */
  next: number;
  isSending: boolean;
  isHalfClosed: boolean;
}

export class ResendableCall implements ChannelCall {
  readonly #onEnded: () => void;
  readonly #messages: { context: MessageContext; readonly bytes: Buffer }[] = [];
  #writtenBytes = 0;
  #start: { readonly metadata: Metadata; readonly listener: Listener } | undefined;
  #credentials: Credentials | undefined;
  #attempt: Attempt | undefined;
  #isReading = false;
  #isHalfClosed = false;
  #isResendable = true;
  #isCanceled = false;

  /** `onEnded` is called at least once when the call has ended. */
  constructor(onEnded: () => void) {
    this.#onEnded = onEnded;
  }

  continueAs(call: ChannelCall, listener: AttemptListener): void {
    this.#attempt = { call, listener, next: 0, isSending: false, isHalfClosed: false };
    this.#startAttempt();
  }

  cancelWithStatus(code: status, details: string): void {
    if (this.#isCanceled) return;
    this.#isCanceled = true;
    if (this.#attempt !== undefined) return this.#attempt.call.cancelWithStatus(code, details);
    this.#onEnded();
    process.nextTick(() => this.#start?.listener.onReceiveStatus({ code, details, metadata: new Metadata() }));
  }

  start(metadata: Metadata, listener: Listener): void {
    this.#start = { metadata, listener };
    this.#startAttempt();
  }

  sendMessageWithContext(context: MessageContext, bytes: Buffer): void {
    if (this.#writtenBytes > KEPT_BYTES_MAX) this.#commit();
    this.#writtenBytes += bytes.length;
    this.#messages.push({ context, bytes });
    this.#flush();
  }

  startRead(): void {
    this.#isReading = true;
    this.#attempt?.call.startRead();
  }

  halfClose(): void {
    this.#isHalfClosed = true;
    this.#flush();
  }

  setCredentials(credentials: Credentials): void {
    this.#credentials = credentials;
  }

  getPeer(): string {
    return this.#attempt?.call.getPeer() ?? 'unknown';
  }

  getCallNumber(): number {
    return this.#attempt?.call.getCallNumber() ?? -1;
  }

  getAuthContext(): ReturnType<ChannelCall['getAuthContext']> {
    return this.#attempt?.call.getAuthContext() ?? null;
  }

  #startAttempt(): void {
    const attempt = this.#attempt;
    if (attempt === undefined || this.#start === undefined) return;
    const { metadata, listener } = this.#start;
    if (this.#credentials !== undefined) attempt.call.setCredentials(this.#credentials);
    attempt.call.start(metadata, {
      onReceiveMetadata: (headers) => {
        this.#commit();
        attempt.listener.onAccepted();
        listener.onReceiveMetadata(headers);
      },
      onReceiveMessage: (message: unknown) => {
        attempt.listener.onMessage();
        listener.onReceiveMessage(message);
      },
      onReceiveStatus: (result) => {
        if (this.#isResendable && !this.#isCanceled && wasNotAccepted(result)) {
          this.#attempt = undefined;
          const isResent = attempt.listener.resend(result);
          if (isResent) return;
          this.#attempt = attempt;
        }
        this.#onEnded();
        listener.onReceiveStatus(result);
      },
    });
    if (this.#isReading) attempt.call.startRead();
    this.#flush();
  }

  /** Gives up the ability to resend, and with it the messages that have been sent. */
  #commit(): void {
    this.#isResendable = false;
    if (this.#attempt === undefined) return;
    this.#messages.splice(0, this.#attempt.next);
    this.#attempt.next = 0;
  }

  /** grpc-js takes one message at a time. */
  #flush(): void {
    const attempt = this.#attempt;
    if (attempt === undefined) return;
    const message = this.#messages[attempt.next];
    if (message !== undefined && !attempt.isSending) {
      attempt.isSending = true;
      attempt.next += 1;
      if (!this.#isResendable) this.#commit();
      const onTaken = (error?: Error | null): void => {
        // The writer is notified only by the first attempt that takes its message.
        const { callback, ...context } = message.context;
        message.context = context;
        attempt.isSending = false;
        callback?.(error);
        this.#flush();
      };
      attempt.call.sendMessageWithContext({ ...message.context, callback: onTaken }, message.bytes);
    }
    if (!this.#isHalfClosed || attempt.isHalfClosed || attempt.next < this.#messages.length) return;
    attempt.isHalfClosed = true;
    attempt.call.halfClose();
  }
}
