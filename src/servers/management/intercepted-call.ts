/**
 * The base class for the port's interceptors, which passes everything on. grpc-js's `ServerInterceptingCall` creates
 * several objects and closures for each call. They are costly, because whatever an HTTP/2 stream refers to survives
 * until a full garbage collection.
 */
import type { Metadata, ServerInterceptingCall, ServerInterceptingCallInterface } from '@grpc/grpc-js';

export type Call = ServerInterceptingCallInterface;
export type CallListener = Parameters<Call['start']>[0];

export class InterceptedCall implements Call, CallListener {
  /** The call that is closer to the network. */
  protected readonly inner: Call;
  /** It is undefined once the call has ended, so that nothing that was waiting reaches the handler. */
  #listener: CallListener | undefined;

  constructor(inner: Call) {
    this.inner = inner;
  }

  protected get isOver(): boolean {
    return this.#listener === undefined;
  }

  /** grpc-js declares that an interceptor returns its class, but uses only the interface. */
  asResult(): ServerInterceptingCall {
    return this as Call as ServerInterceptingCall;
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

  sendStatus(status: Parameters<Call['sendStatus']>[0]): void {
    this.inner.sendStatus(status);
  }

  startRead(): void {
    this.inner.startRead();
  }

  getPeer(): string {
    return this.inner.getPeer();
  }

  getDeadline(): ReturnType<Call['getDeadline']> {
    return this.inner.getDeadline();
  }

  getHost(): string {
    return this.inner.getHost();
  }

  getAuthContext(): ReturnType<Call['getAuthContext']> {
    return this.inner.getAuthContext();
  }

  getConnectionInfo(): ReturnType<Call['getConnectionInfo']> {
    return this.inner.getConnectionInfo();
  }

  getMetricsRecorder(): ReturnType<Call['getMetricsRecorder']> {
    return this.inner.getMetricsRecorder();
  }
}
