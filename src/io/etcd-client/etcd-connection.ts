/** A connection to one etcd member, which can tell whether data is arriving on it. */
import type { Socket } from 'node:net';
import * as grpc from '@grpc/grpc-js';
import { openChannel } from '../channels/channel.ts';
import type { HomeCluster } from '../channels/home-cluster.ts';
import { observingSockets } from '../tls/grpc-connector.ts';
import { withoutIpServerName } from '../tls/grpc-server-name.ts';

const CHANNEL: grpc.ChannelOptions = {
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
  /** The address to connect to, for as long as the URL's host name lists it. Default: any of its addresses. */
  readonly pinned?: string | undefined;
  readonly home?: HomeCluster;
}

/** Returns the `host:port` of a URL. */
export function hostAndPortOf(url: string): string {
  return url.replace(/^https?:\/\//, '');
}

/** A gRPC client that connects on its first request. */
export class EtcdConnection extends grpc.Client {
  readonly #sockets: ReadonlySet<Socket>;

  constructor(
    { url, pinned, home }: EtcdTarget,
    credentials: grpc.ChannelCredentials,
    pingTimeoutMs: number = PING_TIMEOUT_MS,
  ) {
    const sockets = new Set<Socket>();
    const target = `dns:///${hostAndPortOf(url)}`;
    const plain = withoutIpServerName(credentials);
    const options = { ...CHANNEL, 'grpc.keepalive_timeout_ms': pingTimeoutMs };
    // grpc-js itself reports only complete messages.
    const observed = observingSockets(plain, (socket) =>
      sockets.add(socket.once('close', () => sockets.delete(socket))),
    );
    const channel = openChannel(target, observed, options, { home, pinned, surveyWith: plain });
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
