/** The options of a node, as applications pass them. `node-config.ts` validates and completes them. */
import type { Endpoint } from '../model/endpoint.ts';
import type { NodeKind } from '../model/node-state.ts';
import type { LogLevel } from '../model/ports/logger.ts';
import type { FoundingOptions } from './founding-options.ts';
import type { LogFormat, MetricsSink, NodeThread } from './option-table.ts';
import type { ApplicationOptions } from './shard-options.ts';
import type { TuningOptions } from './tuning-options.ts';

/** Milliseconds, or a duration string such as `'150ms'`, `'2s'` or `'5m'`. */
export type DurationOption = number | string;
/** `'host:port'`, or an object with both parts. */
export type EndpointOption = string | Endpoint;

/** The options of a node. Each one also accepts a string in the format of its command line flag. */
export interface NodeOptions extends TuningOptions, FoundingOptions, ApplicationOptions {
  /** The name of the cluster. Nodes with different cluster names do not join each other. Default: `clusterfunk`. */
  readonly clusterName?: string | undefined;
  /**
   * The unique name of this node: at most 64 letters, digits, `-`, `.` and `_`. Default: 16 random hex digits, which
   * are saved in the data directory.
   */
  readonly nodeId?: string | undefined;
  /**
   * A `voter` (or `primary`) can vote in Raft, a `non-voter` (or `secondary`) follows the log without voting, and a
   * `non-member` (or `client`) only gossips and owns no shards. Default: `voter`.
   */
  readonly role?: NodeKind | 'primary' | 'secondary' | 'client' | undefined;
  /**
   * Makes this a gossip-only node that publishes the endpoints of the named service. It is a `non-member`, its random
   * id starts with `svc_`, and it opens no Raft or liveness endpoint. Default: none.
   */
  readonly serviceName?: string | undefined;
  /**
   * The address or name of the network interface for all sockets and for mDNS. Default: the interface of the default
   * route.
   */
  readonly interface?: string | undefined;
  /** Finds the cluster by mDNS, or creates one with the nodes that it finds. Default: false. */
  readonly zeroconf?: boolean | undefined;
  /**
   * The nodes through which to join the cluster. Each is `host`, `host:port`, the name of an SRV record, or the
   * `http://host:port` URL of a Raft endpoint. Default: none.
   */
  readonly join?: string | readonly string[] | undefined;
  /**
   * Creates a new cluster. Set it only for the first start of one node: a node that lost its data would create a second
   * cluster. Default: false.
   */
  readonly bootstrap?: boolean | undefined;
  /**
   * Creates a new cluster once this many nodes without a cluster see each other. Set it to the number of voters, on
   * each of them. Default: none.
   */
  readonly bootstrapExpect?: number | undefined;
  /**
   * Promotes joining nodes to voters as needed, and lets spare nodes take over the votes of nodes that stop. Default:
   * true.
   */
  readonly autoJoin?: boolean | undefined;
  /** The number of voters to maintain: 1, 3, 5 or 7. Three tolerate one failure, five tolerate two. Default: 5. */
  readonly voters?: number | undefined;
  /**
   * The timing of heartbeats and elections, which is fixed when the cluster is created. `fast` elects a leader within
   * half a second; `steady` suits busy hosts and distant sites. Default: `fast`.
   */
  readonly raftProfile?: 'fast' | 'steady' | undefined;
  /**
   * Lets the leader serve key-value reads under its lease, without contacting the other voters. Requires
   * `hostsNeverSuspend`. Default: false.
   */
  readonly leaseReads?: boolean | undefined;
  /**
   * Confirms that no machine of the cluster is ever suspended. If one is, `leaseReads` can return stale data. Default:
   * false.
   */
  readonly hostsNeverSuspend?: boolean | undefined;
  /**
   * The preference for this node as the leader, from -100 to 100. A leader transfers leadership to a healthy voter with
   * a higher priority. Default: 0.
   */
  readonly leaderPriority?: number | undefined;
  /** The number of shards of a new cluster, from 1 to 65535. Default: 10000. */
  readonly shards?: number | undefined;
  /** Keeps this node from owning any shards. Default: false. */
  readonly noShards?: boolean | undefined;
  /** This node's share of the shards relative to other nodes, from 0.01 to 1000. Default: 1. */
  readonly shardWeight?: number | undefined;
  /**
   * The directory for the Raft log, snapshots and the node id. Default: a directory under the user's state directory
   * that no running node uses.
   */
  readonly dataDir?: string | undefined;
  /** The directory for the Raft log of a new node, such as one on a faster disk. Default: inside the data directory. */
  readonly walDir?: string | undefined;
  /** Writes nothing to disk, so the node has no data after a restart. Default: false. */
  readonly inMemory?: boolean | undefined;
  /**
   * The limit for the total size of keys and values, in bytes. Writes beyond it are rejected. Default: 0, which means
   * the store's maximum of 512 MiB.
   */
  readonly quotaBackendBytes?: number | undefined;
  /**
   * How long a key-value request waits for a leader before it fails. In milliseconds or as a duration string, from 100
   * ms to 10 min. Default: 4 s.
   */
  readonly clusterRequestTimeout?: DurationOption | undefined;
  /**
   * The file for the audit log. When authentication is enforced, it has one line of JSON for each denied request and
   * each request that changes the cluster, its nodes or its users. Default: the node's log.
   */
  readonly auditFile?: string | undefined;
  /** Public host names under which browsers may open the console without TLS, such as a proxy's name. Default: none. */
  readonly consoleName?: string | readonly string[] | undefined;
  /**
   * How long a node keeps serving its shards without contact with the leader. It is fixed when the cluster is created.
   * In milliseconds or as a duration string, from 300 ms to 1 min. Default: 900 ms, or 3300 ms with the `steady`
   * profile.
   */
  readonly lease?: DurationOption | undefined;
  /**
   * The largest difference in speed between two machines' clocks, as a fraction from 0 to 0.2 or a percentage such as
   * `'2%'`. It is fixed when the cluster is created. Default: 0.02.
   */
  readonly clockDrift?: number | string | undefined;
  /**
   * How long a node may take to release shards. If it takes longer, it loses its lease and all its shards. In
   * milliseconds or as a duration string, from 50 ms to 1 min. Default: 500 ms.
   */
  readonly ackTimeout?: DurationOption | undefined;
  /**
   * How long a node gets no shards after failing twice within five minutes. Further failures double the time, and 0
   * disables this. In milliseconds or as a duration string, from 0 to 10 min. Default: 5 s.
   */
  readonly flapHold?: DurationOption | undefined;
  /**
   * How long the shards of a gracefully stopped node are reserved for it, so that a quick restart moves none. Nobody
   * serves them meanwhile. In milliseconds or as a duration string, from 0 to 10 min. Default: 0.
   */
  readonly restartGrace?: DurationOption | undefined;
  /**
   * The URLs of an external etcd that elects the leader and stores the shard map, each as `http://host:port` or
   * `https://host:port`. Default: none, and the nodes run Raft themselves.
   */
  readonly etcdEndpoints?: string | readonly string[] | undefined;
  /** The prefix of all keys that the cluster writes to the external etcd. Default: `/funknode/<clusterName>`. */
  readonly etcdPrefix?: string | undefined;
  /**
   * The TTL of the leader's lease in the external etcd, which must be a whole number of seconds. In milliseconds or as
   * a duration string, from 2 s to 1 min. Default: 3 s.
   */
  readonly etcdLease?: DurationOption | undefined;
  /**
   * The PEM file with the CA certificates that verify the external etcd. Default: the CAs of the system and of Node.js.
   */
  readonly etcdCaFile?: string | undefined;
  /** The PEM file with the client certificate to present to the external etcd. Default: none. */
  readonly etcdCertFile?: string | undefined;
  /** The PEM file with the private key for `etcdCertFile`. Default: none. */
  readonly etcdKeyFile?: string | undefined;
  /**
   * How often the leader pings a node from which it has received nothing else. In milliseconds or as a duration string,
   * from 10 ms to 1 min. Default: 150 ms.
   */
  readonly livenessInterval?: DurationOption | undefined;
  /** The number of consecutive unanswered pings after which a node is considered dead, from 1 to 100. Default: 3. */
  readonly livenessRetries?: number | undefined;
  /** The tags that this node publishes by gossip, as an object or as `key=value` strings. Default: none. */
  readonly tag?: Readonly<Record<string, string>> | readonly string[] | undefined;
  /**
   * Creates a secured cluster, which uses TLS on every port and requires a credential for every request. Set it for the
   * first start of the first node, which saves the credential of the user `root` where `funkctl` finds it. Default:
   * false.
   */
  readonly secure?: boolean | undefined;
  /**
   * The token with which to join a secured cluster, or the path of a file that contains it. It is needed only for a
   * node's first start. Default: none.
   */
  readonly token?: string | undefined;
  /**
   * The PEM file with your own CA's certificates. Nodes and users must present a certificate issued by that CA.
   * Requires `certFile` and `keyFile`. Default: none.
   */
  readonly caFile?: string | undefined;
  /**
   * The PEM file with this node's certificate, followed by any intermediate certificates. It is reloaded when it
   * changes. Default: none.
   */
  readonly certFile?: string | undefined;
  /** The PEM file with the private key for `certFile`. It is reloaded when it changes. Default: none. */
  readonly keyFile?: string | undefined;
  /** Enables TLS on the management port only. Requires `certFile` and `keyFile`, without `caFile`. Default: false. */
  readonly tls?: boolean | undefined;
  /**
   * How to treat unencrypted connections while a running cluster migrates to your own certificates. `sent` connects
   * without TLS and accepts both kinds, `accepted` connects with TLS and accepts both, and `refused` allows only TLS.
   * Default: `refused`.
   */
  readonly plainConnections?: 'sent' | 'accepted' | 'refused' | undefined;
  /**
   * The key that encrypts gossip: 16, 24 or 32 bytes in base64. Keys that are changed later are lost on restart;
   * `keyringFile` keeps them. Default: no encryption.
   */
  readonly encrypt?: string | undefined;
  /**
   * The file with the keys that encrypt gossip, as a JSON array of base64 strings with the primary key first. Key
   * changes are saved to it. It cannot be combined with `encrypt`. Default: no encryption.
   */
  readonly keyringFile?: string | undefined;
  /**
   * Rejects unencrypted gossip when the node has a key. Disable it only while rolling out encryption. Default: true.
   */
  readonly gossipVerifyIncoming?: boolean | undefined;
  /** Encrypts outgoing gossip when the node has a key. Disable it only while rolling out encryption. Default: true. */
  readonly gossipVerifyOutgoing?: boolean | undefined;
  /**
   * Restricts gossip to nodes that have the same label, of at most 255 bytes. Serf agents have no label. Default: none.
   */
  readonly label?: string | undefined;
  /** Accepts gossip without the label, for a node behind a proxy that checks and removes it. Default: false. */
  readonly skipInboundLabelCheck?: boolean | undefined;
  /** Restricts gossip to addresses in these networks, such as `10.0.0.0/8`. Default: any address. */
  readonly cidrsAllowed?: string | readonly string[] | undefined;
  /**
   * The listen address for gossip over UDP and TCP, as `host:port` or `:port`. Default: the address of `interface`,
   * with port 7946, or any free port if that one is in use.
   */
  readonly serfEndpoint?: EndpointOption | undefined;
  /**
   * The address at which others reach the gossip endpoint, as `host:port` or `host`. Set it behind NAT or in a
   * container. Default: the listen address.
   */
  readonly serfEndpointAdvertise?: EndpointOption | undefined;
  /**
   * The listen address for Raft and shard leases, as `host:port` or `:port`. Default: the address of `interface`, with
   * port 7947, or any free port if that one is in use.
   */
  readonly raftEndpoint?: EndpointOption | undefined;
  /**
   * The address at which others reach the Raft endpoint, as `host:port` or `host`. Set it behind NAT or in a container.
   * Default: the listen address.
   */
  readonly raftEndpointAdvertise?: EndpointOption | undefined;
  /**
   * The listen address for `funkctl` and other management clients, as `host:port` or `:port`. Default: the address of
   * `interface`, with port 7948, or any free port if that one is in use.
   */
  readonly managementEndpoint?: EndpointOption | undefined;
  /**
   * The address at which others reach the management endpoint, as `host:port` or `host`. Set it behind NAT or in a
   * container. Default: the listen address.
   */
  readonly managementEndpointAdvertise?: EndpointOption | undefined;
  /**
   * The listen address for liveness pings over UDP, as `host:port` or `:port`. Default: the address of `interface`,
   * with port 7949, or any free port if that one is in use.
   */
  readonly livenessEndpoint?: EndpointOption | undefined;
  /**
   * The address at which others reach the liveness endpoint, as `host:port` or `host`. Set it behind NAT or in a
   * container. Default: the listen address.
   */
  readonly livenessEndpointAdvertise?: EndpointOption | undefined;
  /**
   * The listen address for metrics, health checks and the console, as `host:port` or `:port`. Default: the address of
   * `interface`, with port 7950, or any free port if that one is in use.
   */
  readonly httpEndpoint?: EndpointOption | undefined;
  /**
   * The address at which others reach the HTTP endpoint, as `host:port` or `host`. Set it behind NAT or in a container.
   * Default: the listen address.
   */
  readonly httpEndpointAdvertise?: EndpointOption | undefined;
  /**
   * The listen address for etcd clients and recipes, as `host:port` or `:port`. Default: the address of `interface`,
   * with port 2379, or any free port if that one is in use.
   */
  readonly clientEndpoint?: EndpointOption | undefined;
  /**
   * The address at which others reach the etcd client endpoint, as `host:port` or `host`. Set it behind NAT or in a
   * container. Default: the listen address.
   */
  readonly clientEndpointAdvertise?: EndpointOption | undefined;
  /**
   * The listen address for the Serf agent RPC, which the `serf` program expects at 127.0.0.1:7373. `:port` listens on
   * 127.0.0.1. Default: disabled.
   */
  readonly serfRpcAddr?: EndpointOption | undefined;
  /**
   * The key that clients of the Serf agent RPC must send. Default: none, so anyone who can connect controls the node.
   */
  readonly serfRpcAuth?: string | undefined;
  /** Allows the Serf agent RPC to listen on a non-loopback address without a key. Default: false. */
  readonly serfRpcOpen?: boolean | undefined;
  /** Uses mDNS to find and join the Serf agents that run with `-discover` and this name. Default: disabled. */
  readonly serfDiscover?: string | undefined;
  /**
   * The file in which to save the known members, in Serf's snapshot format, so that the node can rejoin through them
   * after a crash. Default: none.
   */
  readonly snapshot?: string | undefined;
  /** Also rejoins through `snapshot` after a graceful stop. Default: false. */
  readonly rejoinAfterLeave?: boolean | undefined;
  /** Shell scripts to run on gossip events, each as `[event,…=]script`, as in a Serf agent. Default: none. */
  readonly eventHandler?: string | readonly string[] | undefined;
  /**
   * Where the node runs. `own` uses a worker thread, which your code cannot block; `caller` uses the calling thread and
   * less memory. Default: `own`.
   */
  readonly thread?: NodeThread | undefined;
  /**
   * `prometheus` serves metrics at `/metrics` on the HTTP endpoint; `none` or `blackhole` disables them. Default:
   * `prometheus`.
   */
  readonly metrics?: MetricsSink | 'blackhole' | undefined;
  /**
   * The lowest level that the `funknode` program logs. An embedded node passes every line to the `logger` hook.
   * Default: `info`.
   */
  readonly logLevel?: LogLevel | undefined;
  /**
   * The log format of the `funknode` program; `auto` is text on a terminal and JSON otherwise. It has no effect on an
   * embedded node. Default: `auto`.
   */
  readonly logFormat?: LogFormat | undefined;
}
