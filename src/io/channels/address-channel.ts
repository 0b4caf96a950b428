/**
 * A grpc-js channel to one IP address, which cancels its connection attempt when it is closed. grpc-js lets the attempt
 * continue, which keeps the process alive: for two minutes if the address drops packets, and indefinitely if a TLS
 * handshake gets no response. It passes a resolver's address to `net.connect`, so that address can carry a signal.
 */
import * as grpc from '@grpc/grpc-js';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import { grpcForChannels } from '../grpc-channel.ts';

const { READY, SHUTDOWN } = grpc.connectivityState;
const SCHEME = 'funknode-address';
const ADDRESS_OPTION = 'funknode.address';

export function openAddressChannel(
  at: Endpoint,
  credentials: grpc.ChannelCredentials,
  options: grpc.ChannelOptions,
): grpc.Channel {
  const { Channel, experimental } = grpcForChannels();
  experimental.registerResolver(SCHEME, AddressResolver);
  // TLS credentials look the scheme up in the application's copy of grpc-js, which under a test runner is another one.
  grpc.experimental.registerResolver(SCHEME, AddressResolver);
  let attempt: AbortController | undefined;
  let isClosed = false;
  const address = {
    host: at.host,
    port: at.port,
    /** Read once for each socket. Sockets cannot share a signal, because they never remove their listeners from it. */
    get signal(): AbortSignal {
      // grpc-js still retries when its backoff ends, and a socket would connect despite an aborted signal.
      if (isClosed) throw new Error('the channel is closed');
      attempt = new AbortController();
      return attempt.signal;
    },
  };
  const own = { 'grpc.use_local_subchannel_pool': 1, [ADDRESS_OPTION]: address };
  const channel = new Channel(`${SCHEME}:///${formatEndpoint(at)}`, credentials, { ...options, ...own });
  const onState = (): void => {
    const state = channel.getConnectivityState(false);
    // The signal of an established connection is never aborted, so that its calls can finish.
    if (state === READY) attempt = undefined;
    if (state !== SHUTDOWN) channel.watchConnectivityState(state, Number.POSITIVE_INFINITY, onState);
  };
  onState();
  const close = channel.close.bind(channel);
  channel.close = () => {
    if (channel.getConnectivityState(false) === READY) attempt = undefined;
    close();
    isClosed = true;
    attempt?.abort();
  };
  return channel;
}

class AddressResolver implements grpc.experimental.Resolver {
  readonly #listener: grpc.experimental.ResolverListener;
  readonly #address: Endpoint;
  #isActive = false;

  static getDefaultAuthority({ path }: grpc.experimental.GrpcUri): string {
    return path;
  }

  constructor(_target: unknown, listener: grpc.experimental.ResolverListener, options: grpc.ChannelOptions) {
    this.#listener = listener;
    this.#address = options[ADDRESS_OPTION] as Endpoint;
  }

  updateResolution(): void {
    if (this.#isActive) return;
    this.#isActive = true;
    const endpoints = grpc.experimental.statusOrFromValue([{ addresses: [this.#address] }]);
    // A resolver must not call its listener synchronously.
    void Promise.resolve().then(() => this.#isActive && this.#listener(endpoints, {}, null, ''));
  }

  /** grpc-js also calls this when the channel becomes idle, and then uses the resolver again. */
  destroy(): void {
    this.#isActive = false;
  }
}
