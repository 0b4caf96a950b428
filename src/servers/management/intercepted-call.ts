/**
 * The base class for the port's interceptors, which passes everything on. grpc-js's `ServerInterceptingCall` creates
 * several objects and closures for each call. They are costly, because whatever an HTTP/2 stream refers to survives
 * until a full garbage collection.
 */
import type { Metadata, ServerInterceptingCall, ServerInterceptingCallInterface } from '@grpc/grpc-js';

export type NextCall = ServerInterceptingCallInterface;
export type CallListener = Parameters<NextCall['start']>[0];

export class InterceptedCall implements NextCall, CallListener {
  /** The call that is closer to the network. */
  protected readonly inner: NextCall;
  /** It is undefined once the call has ended, so that nothing that was waiting reaches the handler. */
  #listener: CallListener | undefined;

  constructor(inner: NextCall) {
    this.inner = inner;
  }

  protected get isOver(): boolean {
    return this.#listener === undefined;
  }

  /** grpc-js declares that an interceptor returns its class, but uses only the interface. */
  asResult(): ServerInterceptingCall {
    return this as NextCall as ServerInterceptingCall;
  }

  start(listener: CallListener): void {
    this.#listener = listener;
    this.inner.start(this);
  }

  onReceiveMetadata(metadata: Metadata): void {
    this.#listener?.onReceiveMetadata(metadata);
  }

  onReceiveMessage(message: unknown): void {
    this.#listener?.onReceiveMessage(message);
  }

  onReceiveHalfClose(): void {
    this.#listener?.onReceiveHalfClose();
  }

  onCancel(): void {
    const listener = this.#listener;
    // This also releases the request and the handler's state long before the stream is collected.
    this.#listener = undefined;
    listener?.onCancel();
  }

  sendMetadata(metadata: Metadata): void {
    this.inner.sendMetadata(metadata);
  }

  sendMessage(message: unknown, onSent: () => void): void {
    this.inner.sendMessage(message, onSent);
  }

  sendStatus(status: Parameters<NextCall['sendStatus']>[0]): void {
    this.inner.sendStatus(status);
  }

  startRead(): void {
    this.inner.startRead();
  }

  getPeer(): string {
    return this.inner.getPeer();
  }

  getDeadline(): ReturnType<NextCall['getDeadline']> {
    return this.inner.getDeadline();
  }

  getHost(): string {
    return this.inner.getHost();
  }

  getAuthContext(): ReturnType<NextCall['getAuthContext']> {
    return this.inner.getAuthContext();
  }

  getConnectionInfo(): ReturnType<NextCall['getConnectionInfo']> {
    return this.inner.getConnectionInfo();
  }

  getMetricsRecorder(): ReturnType<NextCall['getMetricsRecorder']> {
    return this.inner.getMetricsRecorder();
  }
}
