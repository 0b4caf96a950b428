/**
 * A gRPC channel that looks its host name up for every new connection, and verifies the connection before a call uses
 * it. A channel of grpc-js does neither: it reconnects to the addresses that it has, and sends its calls immediately.
 */
import * as grpc from '@grpc/grpc-js';
import { backoffMs } from '../../base/backoff.ts';
import { TIMER_MS_MAX } from '../../base/timer-limit.ts';
import { grpcTarget, parseEndpoint } from '../../model/endpoint.ts';
import { grpcForChannels } from '../grpc-channel.ts';
import { namedEndpoint } from '../host-names.ts';
import { openAddressChannel } from './address-channel.ts';
import { AddressRace, type Connection, type Destination } from './address-race.ts';
import { type Call, WaitingCall } from './waiting-call.ts';

const { IDLE, CONNECTING, READY, TRANSIENT_FAILURE, SHUTDOWN } = grpc.connectivityState;
const BACKOFF_MS = 100;
const BACKOFF_MS_MAX = 1_000;

/** Creates a channel that connects on its first call. `target` uses gRPC's syntax, such as `dns:///NAME:PORT`. */
export function openChannel(
  target: string,
  credentials: grpc.ChannelCredentials,
  options: grpc.ChannelOptions,
  checks: Pick<Destination, 'home' | 'pinned' | 'surveyWith'> = {},
): grpc.ChannelInterface {
  const address = target.replace(/^dns:\/\/\//, '');
  const at = parseEndpoint(address);
  if (at === undefined) return new (grpcForChannels().Channel)(target, credentials, options);
  if (checks.home === undefined && namedEndpoint(address) === undefined)
    return openAddressChannel(at, credentials, options);
  return new VerifiedChannel({ at, credentials, options, ...checks, known: checks.home?.addresses ?? new Map() });
}

class VerifiedChannel implements grpc.ChannelInterface {
  readonly #to: Destination;
  readonly #watchers: Set<() => void> = new Set();
  #state: grpc.connectivityState = IDLE;
  #race: AddressRace | undefined;
  #connection: Connection | undefined;
  #backOff: NodeJS.Timeout | undefined;
  #failures = 0;
  #failure = '';

  constructor(to: Destination) {
    this.#to = to;
  }

  createCall(...args: Parameters<grpc.ChannelInterface['createCall']>): Call {
    const [method, deadline] = args;
    if (this.#connection !== undefined && this.#to.home?.allows(this.#connection.lifetime, method) !== false)
      return this.#connection.channel.createCall(...args);
    if (this.#state === SHUTDOWN) throw new Error('Channel has been shut down');
    let stopWaiting: (() => void) | undefined;
    const call = new WaitingCall(() => stopWaiting?.());
    const proceed = (error?: Error): void => {
      if (error !== undefined) call.cancelWithStatus(grpc.status.DEADLINE_EXCEEDED, error.message);
      else if (this.#connection === undefined) call.cancelWithStatus(grpc.status.UNAVAILABLE, this.#failure);
      else if (this.#to.home?.allows(this.#connection.lifetime, method) === false)
        call.cancelWithStatus(grpc.status.UNAVAILABLE, "the node has not joined this client's cluster");
      else call.continueAs(this.#connection.channel.createCall(...args));
    };
    if (this.getConnectivityState(true) === CONNECTING) stopWaiting = this.#onNextState(deadline, proceed);
    else proceed();
    return call;
  }

  getConnectivityState(tryToConnect: boolean): grpc.connectivityState {
    if (tryToConnect && this.#state === IDLE) {
      this.#race = new AddressRace(this.#to, (result) =>
        typeof result === 'string' ? this.#onFailed(result) : this.#onConnected(result),
      );
      this.#enter(CONNECTING);
    }
    return this.#state;
  }

  watchConnectivityState(
    from: grpc.connectivityState,
    deadline: grpc.Deadline,
    callback: (error?: Error) => void,
  ): void {
    if (from === this.#state) this.#onNextState(deadline, callback);
    else process.nextTick(callback);
  }

  getTarget(): string {
    return grpcTarget(this.#to.at);
  }

  getChannelzRef(): ReturnType<grpc.ChannelInterface['getChannelzRef']> {
    return { kind: 'channel', id: -1, name: this.getTarget() } as ReturnType<grpc.ChannelInterface['getChannelzRef']>;
  }

  close(): void {
    clearTimeout(this.#backOff);
    this.#failure = 'Channel closed before call started';
    this.#enter(SHUTDOWN);
    this.#race?.cancel();
    this.#connection?.lifetime.abort();
  }

  #onConnected(connection: Connection): void {
    this.#connection = connection;
    this.#failures = 0;
    connection.lifetime.signal.addEventListener('abort', () => {
      this.#connection = undefined;
      this.#enter(IDLE);
    });
    this.#enter(READY);
  }

  /** Calls fail immediately until the back-off has passed. */
  #onFailed(reason: string): void {
    this.#failure = reason;
    const delayMs = backoffMs(this.#failures++, BACKOFF_MS, BACKOFF_MS_MAX);
    this.#backOff = setTimeout(() => this.#enter(IDLE), delayMs).unref();
    this.#enter(TRANSIENT_FAILURE);
  }

  #enter(state: grpc.connectivityState): void {
    if (this.#state === SHUTDOWN) return;
    this.#state = state;
    // A watcher may add another, which waits for the next change.
    for (const watcher of Array.from(this.#watchers)) if (this.#watchers.has(watcher)) watcher();
  }

  /** Returns a function that cancels the callback. */
  #onNextState(deadline: grpc.Deadline, callback: (error?: Error) => void): () => void {
    const cancel = (): void => {
      clearTimeout(timer);
      this.#watchers.delete(watcher);
    };
    const watcher = (error?: Error): void => {
      cancel();
      callback(error);
    };
    const onLate = (): void => watcher(new Error('Deadline exceeded while connecting'));
    const leftMs = Math.max(0, Number(deadline) - Date.now());
    const timer = leftMs > TIMER_MS_MAX ? undefined : setTimeout(onLate, leftMs);
    this.#watchers.add(watcher);
    return cancel;
  }
}
