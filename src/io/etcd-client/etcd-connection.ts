/** A connection to one etcd member, which can tell whether data is arriving on it. */
import type { Socket } from 'node:net';
import * as grpc from '@grpc/grpc-js';
import { type Endpoint, formatEndpoint, grpcTarget } from '../../model/endpoint.ts';
import { openChannel } from '../host-names.ts';
import { withoutIpServerName } from '../tls/grpc-server-name.ts';

/** The channel options. They cap the reconnect back-off, so that a member is used again soon after an outage. */
const CHANNEL: grpc.ChannelOptions = {
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 1_000,
  // By default, etcd allows a ping every five seconds.
  'grpc.keepalive_time_ms': 10_000,
  'grpc.max_receive_message_length': -1,
  'grpc.enable_http_proxy': 0,
  'grpc.enable_channelz': 0,
  // Use separate connections, so that large messages do not delay lease renewals.
  'grpc.use_local_subchannel_pool': 1,
};
const PING_TIMEOUT_MS = 3_000;

export interface EtcdTarget {
  readonly url: string;
  /** If the URL has a host name: the name, and the one of its addresses to connect to. Default: any of them. */
  readonly pinned?: { readonly name: Endpoint; readonly address: string } | undefined;
}

/** Returns the `host:port` of a URL. */
export function authorityOf(url: string): string {
  return url.replace(/^https?:\/\//, '');
}

/** A gRPC client that connects on its first request. */
export class EtcdConnection extends grpc.Client {
  readonly #sockets: ReadonlySet<Socket>;

  constructor(
    { url, pinned }: EtcdTarget,
    credentials: grpc.ChannelCredentials,
    pingTimeoutMs: number = PING_TIMEOUT_MS,
  ) {
    const sockets = new Set<Socket>();
    const target = pinned ? grpcTarget({ host: pinned.address, port: pinned.name.port }) : `dns:///${authorityOf(url)}`;
    const channel = openChannel(target, collectingSockets(withoutIpServerName(credentials), sockets), {
      ...CHANNEL,
      'grpc.keepalive_timeout_ms': pingTimeoutMs,
      // The server is sent the name, and its certificate must be valid for the name.
      ...(pinned && {
        'grpc.default_authority': formatEndpoint(pinned.name),
        'grpc.ssl_target_name_override': pinned.name.host,
      }),
    });
    super(target, credentials, { channelOverride: channel });
    this.#sockets = sockets;
  }

  /** Starts to connect if necessary, and returns true if the connection is ready. */
  open(): boolean {
    return this.getChannel().getConnectivityState(true) === grpc.connectivityState.READY;
  }

  /** The number of bytes that the open sockets have received. */
  get bytesRead(): number {
    let bytes = 0;
    for (const socket of this.#sockets) bytes += socket.bytesRead;
    return bytes;
  }
}

/** grpc-js reports only complete messages. The credentials are the one place to which it passes its sockets. */
function collectingSockets(credentials: grpc.ChannelCredentials, sockets: Set<Socket>): grpc.ChannelCredentials {
  const wrapped = Object.create(credentials) as grpc.ChannelCredentials;
  wrapped._createSecureConnector = (...args) => {
    const connector = credentials._createSecureConnector(...args);
    const connect = connector.connect.bind(connector);
    connector.connect = (socket) => {
      sockets.add(socket.once('close', () => sockets.delete(socket)));
      return connect(socket);
    };
    return connector;
  };
  return wrapped;
}
