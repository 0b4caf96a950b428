/**
 * A gRPC channel that looks its host name up for every new connection, and verifies the connection before a call uses
 * it. A channel of grpc-js does neither: it reconnects to the addresses that it has, and sends its calls immediately.
 * This channel therefore also takes over the resending of calls that a closing connection has not accepted. It
 * replaces a connection that has run out of stream IDs, on which grpc-js would fail every call.
 */
import * as grpc from '@grpc/grpc-js';
import { backoffMs } from '../../base/backoff.ts';
import { TIMER_MS_MAX } from '../../base/timer-limit.ts';
import { grpcTarget, parseEndpoint } from '../../model/endpoint.ts';
import { grpcForChannels } from '../grpc-channel.ts';
import { withoutContext } from '../no-context.ts';
import { AddressRace, type Connection, type Destination } from './address-race.ts';
import type { Handshake } from './handshake.ts';
import { type ChannelCall, CHANNEL_CLOSED, isOutOfStreamIds, ResendableCall } from './resendable-call.ts';

const { IDLE, CONNECTING, READY, TRANSIENT_FAILURE, SHUTDOWN } = grpc.connectivityState;
const BACKOFF_MS = 100;
const BACKOFF_MS_MAX = 1_000;
/** How many consecutive connections may accept none of their calls. If the next does the same, the calls fail. */
const REFUSING_CONNECTIONS_MAX = 3;

interface Request {
  readonly call: ResendableCall;
  readonly args: Parameters<grpc.ChannelInterface['createCall']>;
  readonly order: number;
  stopWaiting?: () => void;
  connection?: Connection;
}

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
  return new VerifiedChannel({ at, credentials, options, ...checks, known: checks.home?.addresses ?? new Map() });
}

/** Returns the handshake of a client's connection, or of the attempt that has most recently made progress. */
export function handshakeOf(client: grpc.Client): Handshake | undefined {
  const channel = client.getChannel();
  return channel instanceof VerifiedChannel ? channel.handshake : undefined;
}

/** Returns true if a slow link explains why a new connection has not delivered a response yet. */
export function isSettingUp(client: grpc.Client): boolean {
  const handshake = handshakeOf(client);
  return handshake !== undefined && performance.now() - handshake.steppedAt < 2 * handshake.roundTripMs;
}

/** Returns true if a client has never had a verified connection, and so has sent no call. */
export function hasNeverConnected(client: grpc.Client): boolean {
  const channel = client.getChannel();
  return channel instanceof VerifiedChannel && !channel.hasConnected;
}

/** Returns true if a server has closed the client's latest connection without responding. */
export function wasTurnedAway(client: grpc.Client): boolean {
  const channel = client.getChannel();
  return channel instanceof VerifiedChannel && channel.wasTurnedAway;
}

/**
 * Closes a client once its calls have ended. They would not survive an earlier close for long, because Node.js cancels
 * the pings of a closing connection, and grpc-js then drops it.
 */
export function closeWhenIdle(client: grpc.Client): void {
  const channel = client.getChannel();
  if (channel instanceof VerifiedChannel) channel.closeWhenIdle();
  else channel.close();
}

class VerifiedChannel implements grpc.ChannelInterface {
  hasConnected = false;
  readonly #to: Destination;
  /** The callbacks for the next change of state, each with its position among them. */
  readonly #watchers: Map<() => void, number> = new Map();
  #state: grpc.connectivityState = IDLE;
  #race: AddressRace | undefined;
  #connection: Connection | undefined;
  #backOff: NodeJS.Timeout | undefined;
  #failures = 0;
  #failure = '';
  #requests = 0;
  /** The calls on the latest connection. */
  #calls = { sent: 0, refused: 0 };
  #refusingConnections = 0;
  /** The calls that have not ended. */
  readonly #open: Set<Request> = new Set();
  /** The connections that have run out of stream IDs. Each is closed when its last call has ended. */
  readonly #exhausted: Set<Connection> = new Set();
  #isClosing = false;

  constructor(to: Destination) {
    this.#to = to;
  }

  get handshake(): Handshake | undefined {
    return this.#state === CONNECTING ? this.#race?.handshake : this.#connection?.handshake;
  }

  get wasTurnedAway(): boolean {
    return this.#race?.wasTurnedAway === true;
  }

  createCall(...args: Request['args']): ChannelCall {
    if (this.#state === SHUTDOWN) throw new Error('Channel has been shut down');
    const request: Request = {
      call: new ResendableCall(() => this.#onEnded(request)),
      args,
      order: this.#requests++,
    };
    this.#open.add(request);
    this.#send(request);
    return request.call;
  }

  getConnectivityState(tryToConnect: boolean): grpc.connectivityState {
    if (tryToConnect && this.#state === IDLE) {
      const onEnd = (result: Connection | string): void =>
        typeof result === 'string' ? this.#onFailed(result) : this.#onConnected(result);
      // The connection and its periodic checks outlive the call that needs it first.
      this.#race = withoutContext(() => new AddressRace(this.#to, onEnd));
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
    this.#failure = CHANNEL_CLOSED;
    this.#enter(SHUTDOWN);
    this.#race?.cancel();
    for (const connection of [this.#connection, ...this.#exhausted]) connection?.lifetime.abort();
  }

  closeWhenIdle(): void {
    this.#isClosing = true;
    if (this.#open.size === 0) this.close();
  }

  #onEnded(request: Request): void {
    request.stopWaiting?.();
    this.#open.delete(request);
    for (const connection of this.#exhausted)
      if (!this.#open.values().some((other) => other.connection === connection)) connection.lifetime.abort();
    if (this.#isClosing) this.closeWhenIdle();
  }

  #stopUsing(connection: Connection): void {
    if (connection !== this.#connection) return;
    this.#connection = undefined;
    this.#enter(IDLE);
  }

  #send(request: Request): void {
    const { call, args, order } = request;
    const [method, deadline] = args;
    const state = this.getConnectivityState(true);
    if (state === CONNECTING) {
      const proceed = (error?: Error): void =>
        error === undefined ? this.#send(request) : call.cancelWithStatus(grpc.status.DEADLINE_EXCEEDED, error.message);
      request.stopWaiting = this.#onNextState(deadline, proceed, order);
      return;
    }
    const connection = this.#connection;
    if (connection === undefined) return call.cancelWithStatus(grpc.status.UNAVAILABLE, this.#failure);
    if (this.#to.home?.allows(connection.lifetime, method) === false)
      return call.cancelWithStatus(grpc.status.UNAVAILABLE, "the node has not joined this client's cluster");
    const calls = this.#calls;
    calls.sent += 1;
    request.connection = connection;
    const sentAt = performance.now();
    call.continueAs(connection.channel.createCall(...args), {
      onAccepted: () => {
        this.#refusingConnections = 0;
        connection.handshake.onResponse(sentAt);
      },
      onMessage: () => this.#to.home?.onMessage(connection.lifetime),
      resend: (result) => {
        if (isOutOfStreamIds(result) && connection === this.#connection) {
          this.#exhausted.add(connection);
          this.#stopUsing(connection);
        }
        calls.refused += 1;
        // On a connection that remains open, grpc-js has already sent the call again.
        if (connection === this.#connection || this.#refusingConnections >= REFUSING_CONNECTIONS_MAX) return false;
        this.#send(request);
        return true;
      },
    });
  }

  #onConnected(connection: Connection): void {
    const { sent, refused } = this.#calls;
    this.#refusingConnections = sent > 0 && refused === sent ? this.#refusingConnections + 1 : 0;
    this.#calls = { sent: 0, refused: 0 };
    this.#connection = connection;
    this.hasConnected = true;
    this.#failures = 0;
    connection.lifetime.signal.addEventListener('abort', () => {
      this.#exhausted.delete(connection);
      this.#stopUsing(connection);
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
    // The oldest calls go first, or a server that limits the calls per connection could refuse them indefinitely.
    const watchers = [...this.#watchers].sort(([, a], [, b]) => a - b);
    for (const [watcher] of watchers) if (this.#watchers.has(watcher)) watcher();
  }

  /** Returns a function that cancels the callback. */
  #onNextState(deadline: grpc.Deadline, callback: (error?: Error) => void, order = this.#requests): () => void {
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
    this.#watchers.set(watcher, order);
    return cancel;
  }
}
