/** A gRPC call that was created before its channel had a connection. */
import { type ChannelInterface, Metadata, type status } from '@grpc/grpc-js';

export type Call = ReturnType<ChannelInterface['createCall']>;
type Listener = Parameters<Call['start']>[1];

export class WaitingCall implements Call {
  readonly #onCanceled: () => void;
  /** The operations to replay. A stream writes one message at a time, so there are only a few. */
  #steps: ((call: Call) => void)[] = [];
  #listener: Listener | undefined;
  #call: Call | undefined;
  #isCanceled = false;

  constructor(onCanceled: () => void) {
    this.#onCanceled = onCanceled;
  }

  continueAs(call: Call): void {
    this.#call = call;
    for (const step of this.#steps.splice(0)) step(call);
  }

  cancelWithStatus(code: status, details: string): void {
    if (this.#call !== undefined) return this.#call.cancelWithStatus(code, details);
    if (this.#isCanceled) return;
    this.#isCanceled = true;
    this.#steps = [];
    this.#onCanceled();
    process.nextTick(() => this.#listener?.onReceiveStatus({ code, details, metadata: new Metadata() }));
  }

  start(metadata: Metadata, listener: Listener): void {
    this.#listener = listener;
    this.#run((call) => call.start(metadata, listener));
  }

  sendMessageWithContext(...args: Parameters<Call['sendMessageWithContext']>): void {
    this.#run((call) => call.sendMessageWithContext(...args));
  }

  startRead(): void {
    this.#run((call) => call.startRead());
  }

  halfClose(): void {
    this.#run((call) => call.halfClose());
  }

  setCredentials(...args: Parameters<Call['setCredentials']>): void {
    this.#run((call) => call.setCredentials(...args));
  }

  getPeer(): string {
    return this.#call?.getPeer() ?? 'unknown';
  }

  getCallNumber(): number {
    return this.#call?.getCallNumber() ?? -1;
  }

  getAuthContext(): ReturnType<Call['getAuthContext']> {
    return this.#call?.getAuthContext() ?? null;
  }

  #run(step: (call: Call) => void): void {
    if (this.#call !== undefined) step(this.#call);
    else if (!this.#isCanceled) this.#steps.push(step);
  }
}
