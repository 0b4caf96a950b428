/**
 * The sockets that a node uses to communicate with its peers. The servers are opened later, because they need a running
 * core.
 */
import type { Socket } from 'node:net';
import { ConfigError } from '../config/config-error.ts';
import type { NodeConfig } from '../config/node-config.ts';
import { opensEndpoint } from '../config/options/endpoints.ts';
import type { ClusterInput } from '../core/cluster/messages.ts';
import type { EtcdInput } from '../core/etcd-backend/messages.ts';
import { SecureDatagrams } from '../io/tls/secure-datagrams.ts';
import type { TlsIdentity } from '../io/tls/tls-identity.ts';
import { bindAny, bindGossip, type GossipSockets } from '../io/transport/bind.ts';
import type { EtcdLink } from '../io/etcd-client/etcd-link.ts';
import { PeerLinks } from '../io/transport/peer-links.ts';
import { UdpSocket } from '../io/transport/udp-socket.ts';
import type { Endpoint } from '../model/endpoint.ts';
import type { Logger } from '../model/ports/logger.ts';
import type { ContainedFailures } from '../model/node/contained-failures.ts';
import type { AdmitConnection, ConnectionBudget } from '../model/node/connection-budget.ts';
import { errorMessage } from '../model/text/error-text.ts';
import type { EtcdConfig } from '../config/resolved-config.ts';

export interface NodeSockets {
  readonly gossip: GossipSockets;
  /** The liveness socket, or undefined if the node does not open this endpoint. */
  readonly liveness: UdpSocket | undefined;
  readonly links: PeerLinks;
  readonly etcd: EtcdLink | undefined;
}

export interface SocketsHost {
  /** Returns the configuration, including the node's current addresses. */
  readonly config: () => NodeConfig;
  readonly post: (input: ClusterInput) => void;
  /**
   * The list that a close function is appended to for each socket. The functions are called in reverse order, even if
   * another socket could not be opened.
   */
  readonly closers: (() => Promise<void>)[];
  readonly now: () => number;
  /** The logger for the link to a standalone etcd. */
  readonly logger: Logger;
  /** The node's identity, if it is secured. */
  readonly identity: TlsIdentity | undefined;
  /** Returns the timeout for peer links, or 0 if the core is not running yet. */
  readonly linkTimeoutMs: () => number;
  /** Returns the gossip keys, with the primary key first. */
  readonly gossipKeys: () => readonly Uint8Array[];
  /** Handles connections to a secured node's gossip port that start with a TLS handshake. */
  readonly onSecured: (socket: Socket) => void;
  /** Called when changed certificate files for a standalone etcd are rejected. */
  readonly onReloadFailed: () => void;
  /** Returns false if connections and packets from this address must be dropped. */
  readonly acceptsPeer: (host: string) => boolean;
  readonly failures: ContainedFailures;
  readonly connections: ConnectionBudget;
}

export async function openSockets(host: SocketsHost): Promise<NodeSockets> {
  const { config, post, closers, now, logger, identity, gossipKeys, onSecured, acceptsPeer } = host;
  const gate = (listener: 'gossip' | 'peer'): AdmitConnection => {
    const admit = host.connections.gate(listener);
    return (socket) => {
      if (acceptsPeer(socket.remoteAddress ?? '')) return admit(socket);
      socket.destroy();
      return false;
    };
  };
  const receiver =
    (channel: 'gossip' | 'liveness') =>
    (bytes: Uint8Array, from: Endpoint): void => {
      if (acceptsPeer(from.host)) post({ kind: 'datagram', channel, from, bytes });
    };
  const initial = config();
  const { endpoints, etcd: etcdConfig } = initial;
  const gossip = await bindGossip(
    endpoints.serf,
    {
      accepted: (stream, from) => post({ kind: 'streamAccepted', stream, from }),
      opened: (stream) => post({ kind: 'streamOpened', stream }),
      bytes: (stream, bytes) => post({ kind: 'streamBytes', stream, bytes }),
      closed: (stream, error) => post({ kind: 'streamClosed', stream, error }),
    },
    receiver('gossip'),
    {
      getAdvertisedHost: () => config().endpoints.serf.advertise.host,
      onSecured: identity && onSecured,
      ignoresProbes: () => gossipKeys().length > 0 || config().label !== '',
      admit: gate('gossip'),
    },
  );
  closers.push(
    () => gossip.udp[Symbol.asyncDispose](),
    () => gossip.tcp[Symbol.asyncDispose](),
  );
  const secure = identity && new SecureDatagrams(identity, gossipKeys);
  const liveness = opensEndpoint(initial, 'liveness')
    ? await bindAny('liveness-endpoint', endpoints.liveness, (at) => UdpSocket.bind(at, receiver('liveness'), secure))
    : undefined;
  closers.push(async () => await liveness?.[Symbol.asyncDispose]());
  const links = new PeerLinks(
    {
      frame: (bytes, sender) => post({ kind: 'peerFrame', bytes, sender }),
      unreachable: (peer) => post({ kind: 'peerUnreachable', peer }),
      backlog: (peer, change) => post({ kind: 'peerBacklog', peer, change }),
      reportFailure: host.failures.reporter('peer'),
      echoTimeoutMs: host.linkTimeoutMs,
      gossipAddress: () => {
        const { host, port } = config().endpoints.serf.advertise;
        return { host, port: port === 0 ? gossip.udp.local.port : port };
      },
    },
    now,
    identity,
  );
  closers.push(() => links[Symbol.asyncDispose]());
  if (opensEndpoint(initial, 'raft'))
    await bindAny('raft-endpoint', endpoints.raft, (at) => links.listen(at, gate('peer')));
  const etcdOptions = etcdConfig && { ...etcdConfig, onReloadFailed: host.onReloadFailed };
  const etcd = etcdOptions && (await openEtcd(etcdOptions, (response) => post({ kind: 'etcd', response }), logger));
  closers.push(async () => etcd?.[Symbol.dispose]());
  return { gossip, liveness, links, etcd };
}

/** @throws {ConfigError} if a certificate file cannot be read. */
async function openEtcd(config: EtcdConfig, post: (etcdInput: EtcdInput) => void, logger: Logger): Promise<EtcdLink> {
  const { EtcdLink } = await import('../io/etcd-client/etcd-link.ts');
  try {
    return await EtcdLink.open(config, post, logger);
  } catch (error) {
    throw new ConfigError([`etcd: ${errorMessage(error)}`]);
  }
}
