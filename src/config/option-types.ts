// The build generates this file from the rows in options/. Do not edit it.
import type { Endpoint } from '../model/endpoint.ts';
import type { HandlerSpec } from '../model/gossip/handler-spec.ts';
import type { NodeId } from '../model/ids.ts';
import type { IpNetwork } from '../wire/memberlist/network.ts';
import type { DurationOption, EndpointOption } from './option.ts';

/** The options for a node. Each option also accepts a string in the same format as its command-line flag. */
export interface NodeOptions
  extends ClusterOptions,
    CreationOptions,
    ShardOptions,
    EtcdOptions,
    StorageOptions,
    LivenessOptions,
    TagOptions,
    SecurityOptions,
    EtcdTlsOptions,
    TuningOptions,
    EndpointOptions,
    ClientOptions,
    AccessOptions,
    ApplicationOptions,
    SerfAgentOptions,
    ThreadOptions,
    CoalescingOptions,
    MonitoringOptions {}

/** The values of all options. Durations are in milliseconds. */
export interface OptionValues
  extends ClusterValues,
    CreationValues,
    ShardValues,
    EtcdValues,
    StorageValues,
    LivenessValues,
    TagValues,
    SecurityValues,
    EtcdTlsValues,
    TuningValues,
    EndpointValues,
    ClientValues,
    ProgramValues,
    AccessValues,
    ApplicationValues,
    SerfAgentValues,
    ThreadValues,
    CoalescingValues,
    MonitoringValues {}

export type OptionKey = keyof OptionValues;

export type TestClusterOptionKey =
  | 'clusterName'
  | 'nodeId'
  | 'role'
  | 'serviceName'
  | 'voters'
  | 'leaderPriority'
  | 'raftProfile'
  | 'shards'
  | 'shardHash'
  | 'shardWeight'
  | 'lease'
  | 'noShards'
  | 'ackTimeout'
  | 'releaseTimeout'
  | 'flapHold'
  | 'restartGrace'
  | 'tag'
  | 'quotaBackendBytes'
  | 'autoCompactionMode'
  | 'autoCompactionRetention'
  | 'clusterRequestTimeout'
  | 'waitForApp';

export interface ClusterOptions {
  /**
   * Name of the cluster; nodes with a different cluster name cannot join. Accepts a name of up to 64 characters,
   * containing only letters, digits, "-", "." and "_". Default: clusterfunk.
   */
  readonly clusterName?: string | undefined;
  /**
   * Unique name for this node. Accepts a name of up to 64 characters, containing only letters, digits, "-", "." and
   * "_". Default: 16 random hex digits, saved in the data directory.
   */
  readonly nodeId?: string | undefined;
  /**
   * The node's role: "voter" takes part in Raft elections and replication, "non-voter" replicates the Raft log without
   * voting, and "non-member" takes part in gossip only. Accepts voter (primary), non-voter (secondary) or non-member
   * (client). Default: voter.
   */
  readonly role?: 'voter' | 'non-voter' | 'non-member' | 'primary' | 'secondary' | 'client' | undefined;
  /**
   * Run as a gossip-only non-member that publishes endpoints under this service name. Accepts a name of up to 64
   * characters, containing only letters, digits, "-", "." and "_". Default: the cluster name.
   */
  readonly serviceName?: string | undefined;
  /**
   * Address or network interface to use for all sockets and for mDNS. Accepts a local IP address or network interface
   * name. Default: the interface that has the default route, or else the first interface that is not a container
   * bridge.
   */
  readonly interface?: string | undefined;
  /** Promote joining nodes to voters as needed, and replace stopped voters with spare nodes. Default: true. */
  readonly autoJoin?: boolean | undefined;
  /**
   * Target number of voters; a cluster tolerates one failure with 3 voters, two with 5, and three with 7. Accepts 1, 3,
   * 5 or 7. Default: 5.
   */
  readonly voters?: number | undefined;
  /**
   * This node's leadership priority; a healthy voter takes over if its priority is higher than the current leader's.
   * Accepts a whole number from -100 to 100. Default: 0.
   */
  readonly leaderPriority?: number | undefined;
  /**
   * Raft timing profile: "fast" elects a new leader within half a second but tolerates pauses of only 0.2 s, and
   * "steady" is close to the default. Setting it gives a new cluster a fixed timing, which otherwise adapts; change it
   * later with `funkctl timing`. Accepts fast or steady. Default: not set, or "fast" with `lease`.
   */
  readonly raftProfile?: 'fast' | 'steady' | undefined;
  /**
   * Let the leader serve key-value reads under its lease, without contacting the other voters; requires
   * `hostsNeverSuspend`. Default: false.
   */
  readonly leaseReads?: boolean | undefined;
  /**
   * Confirm that no host in the cluster is ever suspended (as can happen to virtual machines); if a host is suspended,
   * `leaseReads` may return stale data. Default: false.
   */
  readonly hostsNeverSuspend?: boolean | undefined;
}

export interface CreationOptions {
  /**
   * Discover the cluster through mDNS; if it does not exist yet, create it together with the discovered nodes. Default:
   * false.
   */
  readonly zeroconf?: boolean | undefined;
  /**
   * Join the cluster through these nodes. Each can be given as host:port, a DNS name that resolves to one or more
   * addresses, an SRV name, or the URL of a Raft endpoint. Accepts host, host:port, _service._proto.name or
   * http://host:port, or a comma-separated list. Default: none.
   */
  readonly join?: string | readonly string[] | undefined;
  /**
   * IDs and Raft endpoint URLs of the nodes that create the cluster; use the same list on each node. The cluster is
   * created once a majority of them are running, and the rest join when they start. For the first minute, only the
   * listed nodes can become voters. Accepts id=http://host:port, or a comma-separated list with unique IDs. Default:
   * none.
   */
  readonly initialCluster?: string | readonly string[] | Readonly<Record<string, string>> | undefined;
  /**
   * If set to "existing", the node only joins a cluster and never creates one, regardless of other options. Accepts new
   * or existing. Default: new.
   */
  readonly initialClusterState?: 'new' | 'existing' | undefined;
  /**
   * Minimum number of voters. Shutting down nodes never reduces the voter count below this minimum; only `funkctl node
   * rm` can do that. With `zeroconf`, a cluster is created only when this many new nodes have found each other. The
   * cluster uses the highest value set on any voter. To lower the minimum, set the lower value on every voter. Accepts
   * a whole number from 1 to 7. Default: 3 once there have been three voters on several machines, or if
   * `bootstrapExpect` or `initialCluster` specifies as many.
   */
  readonly minVoters?: number | undefined;
  /**
   * How long a stopping voter keeps running while a spare node catches up, if its exit would cost the quorum. Keep it
   * 10s below the supervisor's stop timeout. Accepts a duration from 5s to 1h. Default: 20s.
   */
  readonly replacementTimeout?: DurationOption | undefined;
  /** Treat the `join` URLs as standalone etcd endpoints, instead of using `etcdEndpoints`. Default: false. */
  readonly useStandaloneEtcd?: boolean | undefined;
  /**
   * Create a new cluster. Use this option on one node only, and remove it after the first start; otherwise, the node
   * will create a second cluster if it ever loses its data. Default: false.
   */
  readonly bootstrap?: boolean | undefined;
  /**
   * Create a new cluster once this many nodes have discovered each other and none of them belongs to a cluster. On
   * every node, set it to the total number of voters; do not use a lower number. Accepts a whole number from 1 to 1000.
   * Default: not set.
   */
  readonly bootstrapExpect?: number | undefined;
  /**
   * Derive a new cluster's first fencing tokens and revision from the current time, so that they keep rising if the
   * cluster is created again. With false, they start at 1, as a machine without a correct clock or a 32-bit token
   * column requires. Default: true.
   */
  readonly raiseTokens?: boolean | undefined;
}

export interface ShardOptions {
  /**
   * Number of shards in a new cluster; change it later with `funkctl shards resize`. Accepts a whole number from 1 to
   * 65535. Default: 10000.
   */
  readonly shards?: number | undefined;
  /**
   * Hash that maps keys to shards in a new cluster. Choose crc64 only for clients that compute shards as clusterfunk
   * does. An existing cluster keeps its hash. Accepts crc64 or murmur3. Default: murmur3.
   */
  readonly shardHash?: 'crc64' | 'murmur3' | undefined;
  /**
   * This node's share of the shards, relative to other nodes: a node with weight 2 gets twice as many shards as a node
   * with weight 1. A weight set with `funkctl shards set --weight` takes precedence. Accepts a number from 0.01 to
   * 1000. Default: 1.
   */
  readonly shardWeight?: number | undefined;
  /**
   * How long a node keeps serving its shards without contact with the leader. Setting it gives a new cluster a fixed
   * timing, with the elections of `raftProfile` fast unless you set that too; change it later with `funkctl timing`.
   * Accepts a duration from 300ms to 60s. Default: 2700ms, or 900ms with `raftProfile` fast and 3300ms with steady.
   */
  readonly lease?: DurationOption | undefined;
  /**
   * How much faster or slower than real time each host's clock may run, so two clocks may differ by twice as much; this
   * setting cannot be changed after the cluster is created. Accepts a percentage from 0% to 20%. Default: 2%.
   */
  readonly clockDrift?: number | string | undefined;
  /** Do not assign shards to this node. Default: false. */
  readonly noShards?: boolean | undefined;
  /**
   * How long the leader waits for a node to respond to a shard move; a node that takes longer loses its lease and all
   * its shards. A long lease can extend it to half the lease, up to 3s. Accepts a duration from 50ms to 60s. Default:
   * 500ms.
   */
  readonly ackTimeout?: DurationOption | undefined;
  /**
   * How long a node's application may take to release shards that are moving, while the node keeps its lease and its
   * other shards; it is never less than 80% of `ackTimeout`. Accepts a duration from 0ms to 600s. Default: 30s.
   */
  readonly releaseTimeout?: DurationOption | undefined;
  /**
   * How long to withhold shards from a node after it fails twice within five minutes. Each further failure doubles the
   * delay, up to eight times this value; 0ms disables the delay. Accepts a duration from 0ms to 600s. Default: 5s.
   */
  readonly flapHold?: DurationOption | undefined;
  /**
   * How long to reserve a node's shards after a graceful shutdown, so that they do not move during a quick restart.
   * Requests for those shards wait in the meantime. If set to 0ms, other nodes take over the shards before the node
   * stops. Accepts a duration from 0ms to 600s. Default: 0ms.
   */
  readonly restartGrace?: DurationOption | undefined;
}

export interface EtcdOptions {
  /**
   * Use the etcd cluster at these URLs instead of the built-in Raft to elect the leader and store the shard map; use
   * the same value on all nodes. Accepts http://host:port or https://host:port, or a comma-separated list. Default: the
   * nodes run Raft themselves.
   */
  readonly etcdEndpoints?: string | readonly string[] | undefined;
  /**
   * Prefix for all keys that the cluster writes to etcd. Accepts a "/"-separated path whose segments contain only
   * letters, digits, ".", "_" and "-". Default: /funknode/<cluster name>.
   */
  readonly etcdPrefix?: string | undefined;
  /**
   * TTL of the leader's etcd lease, in whole seconds; if the leader fails, a new one is not elected until the lease
   * expires. Accepts a duration from 2s to 60s. Default: 3s.
   */
  readonly etcdLease?: DurationOption | undefined;
  /**
   * PEM file with the CA certificates used to verify the etcd servers. Accepts a file. Default: the system's CAs and
   * those bundled with Node.js.
   */
  readonly etcdCaFile?: string | undefined;
  /** PEM file with the client certificate to present to etcd. Accepts a file. Default: none. */
  readonly etcdCertFile?: string | undefined;
  /** PEM file with the private key for `etcdCertFile`. Accepts a file. Default: none. */
  readonly etcdKeyFile?: string | undefined;
}

export interface StorageOptions {
  /**
   * Directory for the Raft log, snapshots and the node ID. Accepts a directory. Default:
   * ~/.local/state/funknode/<cluster-name>/<n>, using the first <n> that is not in use.
   */
  readonly dataDir?: string | undefined;
  /**
   * Separate directory for the Raft log, for example on a faster disk; applies only to a new node. Accepts a directory.
   * Default: the data directory.
   */
  readonly walDir?: string | undefined;
  /** Keep all data in memory; after a restart, the node joins as a new member. Default: false. */
  readonly inMemory?: boolean | undefined;
}

export interface LivenessOptions {
  /**
   * How often the leader pings a node that it has not otherwise heard from. The pings detect failed nodes so that their
   * shards can be moved; for gossip probes, see `probeInterval`. Accepts a duration from 10ms to 60s. Default: 150ms.
   */
  readonly livenessInterval?: DurationOption | undefined;
  /**
   * Number of consecutive unanswered pings before a node is considered dead. Accepts a whole number from 1 to 100.
   * Default: 3.
   */
  readonly livenessRetries?: number | undefined;
}

export interface TagOptions {
  /**
   * Tags that this node publishes through gossip, as an object or as `key=value` strings. Accepts key=value. Default:
   * none.
   */
  readonly tag?: string | readonly string[] | Readonly<Record<string, string>> | undefined;
}

export interface SecurityOptions {
  /**
   * Secure the cluster with this secret, which all nodes need at every start; generate it with `openssl rand -base64
   * 32`. Accepts a secret such as "openssl rand -base64 32" prints. Default: none.
   */
  readonly secret?: string | undefined;
  /** Secure the cluster with the secret in this file. Accepts a file. Default: none. */
  readonly secretFile?: string | undefined;
  /**
   * Create a secured cluster, with TLS on every port and a credential required for every request. Set it for the
   * initial start of the first node, which saves a credential for `root` where `funkctl` can find it. Default: false.
   */
  readonly secure?: boolean | undefined;
  /**
   * Token for joining a secured cluster, needed only when the node first starts; create one with `funkctl token
   * create`. To keep the token out of the process list, pass the path to a file that contains it. Accepts a token
   * starting with fnk1-, or a file. Default: none.
   */
  readonly token?: string | undefined;
  /**
   * PEM file with your own CA certificates; nodes and users must present a certificate signed by one of these CAs. The
   * file is reloaded when it changes. With cert-manager, use ca.crt. Accepts a file. Default: none.
   */
  readonly caFile?: string | undefined;
  /**
   * PEM file with this node's certificate (signed by your own CA), followed by any intermediate certificates. The file
   * is reloaded when it changes. With cert-manager, use tls.crt. Accepts a file. Default: none.
   */
  readonly certFile?: string | undefined;
  /**
   * PEM file with the private key for `certFile`. The file is reloaded when it changes. With cert-manager, use tls.key.
   * Accepts a file. Default: none.
   */
  readonly keyFile?: string | undefined;
  /**
   * Enable TLS on the management port only; use it with `certFile` and `keyFile`, and without `caFile`. The certificate
   * file must contain the full chain, including the CA certificate; pass that CA certificate to `funkctl --ca-file`.
   * Default: false.
   */
  readonly tls?: boolean | undefined;
  /**
   * How to treat plaintext connections while migrating a running cluster to a secret or your own certificates. With
   * "sent", the node connects in plaintext and accepts both plaintext and TLS. With "accepted", it connects with TLS
   * and still accepts both. With "refused", it allows only TLS. `funkctl secure` completes the migration. Accepts
   * refused, accepted or sent. Default: refused.
   */
  readonly plainConnections?: 'refused' | 'accepted' | 'sent' | undefined;
  /**
   * Encrypt gossip with this key, which must be the same on all nodes; later key changes are lost on restart unless you
   * use `keyringFile`. Accepts a base64-encoded key of 16, 24 or 32 bytes. Default: gossip is not encrypted.
   */
  readonly encrypt?: string | undefined;
  /**
   * Encrypt gossip with the keys in this file, which contains a JSON array with the primary key first; key changes are
   * saved to the file. It cannot be combined with `encrypt`. Accepts a file. Default: gossip is not encrypted.
   */
  readonly keyringFile?: string | undefined;
  /**
   * Reject unencrypted gossip if a key is set; disable this option only while rolling out encryption. Default: true.
   */
  readonly gossipVerifyIncoming?: boolean | undefined;
  /** Encrypt outgoing gossip if a key is set; disable this option only while rolling out encryption. Default: true. */
  readonly gossipVerifyOutgoing?: boolean | undefined;
  /**
   * Gossip only with nodes that have the same label; Serf agents do not have a label. Accepts a string of 1 to 255
   * bytes. Default: none.
   */
  readonly label?: string | undefined;
  /**
   * Accept incoming gossip that has no label; use this option behind a proxy that checks and removes the label.
   * Default: false.
   */
  readonly skipInboundLabelCheck?: boolean | undefined;
  /**
   * Gossip only with addresses in these networks, such as 10.0.0.0/8, even if they are public. Accepts a network in
   * CIDR notation, or a comma-separated list. Default: all networks if the node is secured, and otherwise its own
   * links, private ranges and the addresses in `join`.
   */
  readonly cidrsAllowed?: string | readonly string[] | undefined;
}

export interface EtcdTlsOptions {
  /** PEM file with the CAs that issue nodes' certificates. Accepts a file. Default: `caFile`. */
  readonly peerTrustedCaFile?: string | undefined;
  /** PEM file with this node's certificate for all ports except the etcd port. Accepts a file. Default: `certFile`. */
  readonly peerCertFile?: string | undefined;
  /** PEM file with the private key for `peerCertFile`. Accepts a file. Default: `keyFile`. */
  readonly peerKeyFile?: string | undefined;
  /**
   * Common names that a node's certificate may have. Accepts a name, or a comma-separated list. Default: the names that
   * nodes announce through gossip.
   */
  readonly peerCertAllowedCn?: string | readonly string[] | undefined;
  /**
   * A node's certificate must be valid for one of these hosts. Accepts a name, or a comma-separated list. Default: any
   * host.
   */
  readonly peerCertAllowedHostname?: string | readonly string[] | undefined;
  /**
   * Authenticate clients as etcd does: the etcd port requires a certificate from `caFile`, and any such certificate has
   * full access until you run `etcdctl auth enable`. --trusted-ca-file implies this option. Default: false.
   */
  readonly clientCertAuth?: boolean | undefined;
  /**
   * Oldest TLS version that the etcd port accepts; all other ports require TLS 1.3. Accepts TLS1.2 or TLS1.3. Default:
   * TLS1.2.
   */
  readonly tlsMinVersion?: 'TLS1.2' | 'TLS1.3' | undefined;
  /**
   * IANA names of the TLS 1.2 cipher suites that the etcd port may use; suites outside the default are never used.
   * Accepts a name, or a comma-separated list. Default: ECDHE with AES-GCM or ChaCha20-Poly1305.
   */
  readonly cipherSuites?: string | readonly string[] | undefined;
}

export interface TuningOptions {
  /**
   * Gossip timing profile: "lan" for a single site, "wan" for geographically distant sites, or "local" for a single
   * machine. Accepts lan, wan or local. Default: lan.
   */
  readonly profile?: 'lan' | 'wan' | 'local' | string | undefined;
  /** Do not compute or send network coordinates. Default: false. */
  readonly disableCoordinates?: boolean | string | undefined;
  /** Do not fall back to a TCP probe when a member does not respond over UDP. Default: false. */
  readonly disableTcpPings?: boolean | string | undefined;
  /**
   * Only warn about a duplicate node name, instead of letting the members vote on which node keeps the name. Default:
   * false.
   */
  readonly disableNameResolution?: boolean | string | undefined;
  /** Reject members whose names contain characters other than letters, digits, dashes and dots. Default: false. */
  readonly validateNodeNames?: boolean | string | undefined;
  /** Compress gossip messages when that makes them smaller. Default: true. */
  readonly gossipCompression?: boolean | string | undefined;
  /**
   * Interval between gossip probes, each of which checks one member for failure; for the leader's pings, see
   * `livenessInterval`. Accepts a duration from 10ms to 600s. Default: 1s with `profile` lan, 5s with "wan", or 1s with
   * "local".
   */
  readonly probeInterval?: DurationOption | undefined;
  /**
   * How long to wait for an ack before sending indirect probes. Accepts a duration from 1ms to 600s. Default: 500ms
   * with `profile` lan, 3s with "wan", or 200ms with "local".
   */
  readonly probeTimeout?: DurationOption | undefined;
  /**
   * Number of other members to ask for an indirect probe. Accepts a whole number from 0 to 64. Default: 3 with
   * `profile` lan, 3 with "wan", or 1 with "local".
   */
  readonly indirectChecks?: number | string | undefined;
  /**
   * Multiplier for the time that a suspected member has to refute the suspicion; the timeout is this value × probe
   * interval × log10(member count). Accepts a whole number from 1 to 64. Default: 4 with `profile` lan, 6 with "wan",
   * or 3 with "local".
   */
  readonly suspicionMult?: number | string | undefined;
  /**
   * Factor by which the suspicion timeout is extended as long as no other member has confirmed the suspicion. Accepts a
   * whole number from 1 to 64. Default: 6.
   */
  readonly suspicionMaxTimeoutMult?: number | string | undefined;
  /**
   * Maximum factor by which a node extends its probe interval when it detects that it is running slowly. Accepts a
   * whole number from 1 to 64. Default: 8.
   */
  readonly awarenessMaxMultiplier?: number | string | undefined;
  /**
   * Interval between gossip messages. Accepts a duration from 5ms to 60s. Default: 200ms with `profile` lan, 500ms with
   * "wan", or 100ms with "local".
   */
  readonly gossipInterval?: DurationOption | undefined;
  /**
   * Number of members that each gossip message is sent to. Accepts a whole number from 1 to 64. Default: 3 with
   * `profile` lan, 4 with "wan", or 3 with "local".
   */
  readonly gossipNodes?: number | string | undefined;
  /**
   * How long to keep gossiping to a failed member, so that it can refute the failure. Accepts a duration from 0ms to
   * 24h. Default: 30s with `profile` lan, 60s with "wan", or 15s with "local".
   */
  readonly gossipToTheDeadTime?: DurationOption | undefined;
  /**
   * Declare a member failed when its host has refused connections to its port for this long; choose a value longer than
   * your processes take to restart. If set to 0ms, failures are detected only through timeouts. Accepts a duration from
   * 0ms to 600s. Default: 1s with `profile` lan, 2s with "wan", or 1s with "local".
   */
  readonly refusalTime?: DurationOption | undefined;
  /**
   * Multiplier for retransmissions; the number of times that each message is sent is this value × log10(member count).
   * Accepts a whole number from 1 to 64. Default: 4 with `profile` lan, 4 with "wan", or 2 with "local".
   */
  readonly retransmitMult?: number | string | undefined;
  /**
   * Interval between full state exchanges with one member over TCP; 0ms disables them. Accepts a duration from 0ms to
   * 24h. Default: 30s with `profile` lan, 60s with "wan", or 15s with "local".
   */
  readonly pushPullInterval?: DurationOption | undefined;
  /**
   * Timeout for each operation on a gossip TCP connection. Accepts a duration from 10ms to 600s. Default: 10s with
   * `profile` lan, 30s with "wan", or 1s with "local".
   */
  readonly tcpTimeout?: DurationOption | undefined;
  /**
   * Minimum time after a member fails before a node at another address can reuse the name; 0ms means never. Accepts a
   * duration from 0ms to 24h. Default: 0ms.
   */
  readonly deadNodeReclaimTime?: DurationOption | undefined;
  /** Interval between attempts to reach failed members. Accepts a duration from 10ms to 24h. Default: 30s. */
  readonly reconnectInterval?: DurationOption | undefined;
  /**
   * How long to keep trying to reach a failed member before removing it. Accepts a duration from 0ms to 720h. Default:
   * 24h.
   */
  readonly reconnectTimeout?: DurationOption | undefined;
  /** How long to remember a member after it has left. Accepts a duration from 0ms to 720h. Default: 24h. */
  readonly tombstoneTimeout?: DurationOption | undefined;
  /**
   * How often to check members against `reconnectTimeout` and `tombstoneTimeout`. Accepts a duration from 10ms to 24h.
   * Default: 15s.
   */
  readonly reapInterval?: DurationOption | undefined;
  /**
   * How long to keep join and leave messages about a member that is not yet known. Accepts a duration from 0ms to 24h.
   * Default: 300s.
   */
  readonly recentIntentTimeout?: DurationOption | undefined;
  /** How long a node keeps trying to broadcast its leave message. Accepts a duration from 0ms to 600s. Default: 5s. */
  readonly broadcastTimeout?: DurationOption | undefined;
  /**
   * How long a node keeps running after it has sent its leave message. Accepts a duration from 0ms to 600s. Default:
   * 100ms.
   */
  readonly leavePropagateDelay?: DurationOption | undefined;
  /** Maximum size in bytes of an outgoing user event. Accepts a whole number from 1 to 9216. Default: 512. */
  readonly userEventSizeLimit?: number | string | undefined;
  /** Maximum size in bytes of an outgoing query. Accepts a whole number from 128 to 9216. Default: 1024. */
  readonly querySizeLimit?: number | string | undefined;
  /** Maximum size in bytes of a query response. Accepts a whole number from 128 to 9216. Default: 1024. */
  readonly queryResponseSizeLimit?: number | string | undefined;
  /**
   * Multiplier for the time that a query waits for responses; the timeout is this value × gossip interval ×
   * log10(member count). Accepts a whole number from 1 to 1024. Default: 16.
   */
  readonly queryTimeoutMult?: number | string | undefined;
  /**
   * Maximum total size in bytes of a node's tags. If the tags exceed 512 bytes, only a digest is gossiped, and funknode
   * members fetch the full tags over TCP. Accepts a whole number from 512 to 128000. Default: 65536.
   */
  readonly tagsSizeLimit?: number | string | undefined;
  /** How often to check the length of the gossip queues. Accepts a duration from 10ms to 24h. Default: 30s. */
  readonly queueCheckInterval?: DurationOption | undefined;
  /**
   * Warn when a gossip queue holds more than this many messages. Accepts a whole number from 1 to 1048576. Default:
   * 128.
   */
  readonly queueDepthWarning?: number | string | undefined;
  /** Maximum number of messages in a gossip queue. Accepts a whole number from 16 to 1048576. Default: 4096. */
  readonly maxQueueDepth?: number | string | undefined;
  /**
   * If greater than 0, `maxQueueDepth` is ignored, and each gossip queue is limited to twice the number of members or
   * to this value, whichever is larger. Accepts a whole number from 0 to 1048576. Default: 0.
   */
  readonly minQueueDepth?: number | string | undefined;
  /** Maximum size in bytes of an outgoing UDP packet. Accepts a whole number from 1024 to 65000. Default: 1400. */
  readonly udpBufferSize?: number | string | undefined;
  /**
   * How long user events are retained, measured in Lamport clock ticks; retained events are used to detect duplicates
   * and are replayed to joining nodes. Accepts a whole number from 16 to 65536. Default: 512.
   */
  readonly eventBuffer?: number | string | undefined;
  /**
   * How long queries are retained, measured in Lamport clock ticks; retained queries are used to detect duplicates.
   * Accepts a whole number from 16 to 65536. Default: 512.
   */
  readonly queryBuffer?: number | string | undefined;
  /** Serf protocol version; use 4 if the cluster includes Serf agents older than 0.7. Accepts 4 or 5. Default: 5. */
  readonly serfProtocol?: number | string | undefined;
}

export interface EndpointOptions {
  /**
   * IP address at which other machines reach this node, for example behind NAT. It applies to all endpoints, including
   * those of entities and `setEndpoint`, unless an endpoint's own option overrides it. Accepts an IP address that other
   * machines can reach, optionally with the gossip port. Default: the selected interface's address.
   */
  readonly advertise?: EndpointOption | undefined;
  /**
   * Listen address for gossip (UDP and TCP). Accepts host:port or :port. Default: port 7946 on the selected interface,
   * or a free port if that one is in use.
   */
  readonly serfEndpoint?: EndpointOption | undefined;
  /**
   * Advertised address of the gossip endpoint, if it has its own host or a translated port. Accepts host:port or host.
   * Default: `advertise`, or else the listen address.
   */
  readonly serfEndpointAdvertise?: EndpointOption | undefined;
  /**
   * Listen address for Raft and shard leases (gRPC between nodes). Accepts host:port or :port. Default: port 7947 on
   * the selected interface, or a free port if that one is in use.
   */
  readonly raftEndpoint?: EndpointOption | undefined;
  /**
   * Advertised address of the Raft endpoint, if it has its own host or a translated port. Accepts host:port or host.
   * Default: `advertise`, or else the listen address.
   */
  readonly raftEndpointAdvertise?: EndpointOption | undefined;
  /**
   * Listen address for the management API (funkctl and other gRPC clients). Accepts host:port or :port. Default: port
   * 7948 on the selected interface, or a free port if that one is in use.
   */
  readonly managementEndpoint?: EndpointOption | undefined;
  /**
   * Advertised address of the management endpoint, if it has its own host or a translated port. Accepts host:port or
   * host. Default: `advertise`, or else the listen address.
   */
  readonly managementEndpointAdvertise?: EndpointOption | undefined;
  /**
   * Listen address for liveness pings (UDP). Accepts host:port or :port. Default: port 7949 on the selected interface,
   * or a free port if that one is in use.
   */
  readonly livenessEndpoint?: EndpointOption | undefined;
  /**
   * Advertised address of the liveness endpoint, if it has its own host or a translated port. Accepts host:port or
   * host. Default: `advertise`, or else the listen address.
   */
  readonly livenessEndpointAdvertise?: EndpointOption | undefined;
  /**
   * Listen address for the console, metrics, health checks and Prometheus service discovery (HTTP). Accepts host:port
   * or :port. Default: port 7950 on the selected interface, or a free port if that one is in use.
   */
  readonly httpEndpoint?: EndpointOption | undefined;
  /**
   * Advertised address of the HTTP endpoint, if it has its own host or a translated port. Accepts host:port or host.
   * Default: `advertise`, or else the listen address.
   */
  readonly httpEndpointAdvertise?: EndpointOption | undefined;
}

export interface ClientOptions {
  /**
   * Listen address for etcd clients (gRPC, and JSON over HTTP); naming a network address opens it to all clients that
   * can reach it. Accepts host:port, :port or a single http://host:port URL. Default: port 2379 on the selected
   * interface, or a free port if that one is in use.
   */
  readonly clientEndpoint?: EndpointOption | undefined;
  /**
   * Advertised address of the etcd endpoint, if it has its own host or a translated port. Accepts host:port, host or a
   * single http://host:port URL. Default: `advertise`, or else the listen address.
   */
  readonly clientEndpointAdvertise?: EndpointOption | undefined;
  /**
   * Additional listen addresses for etcd clients; --listen-client-http-urls and a list in --listen-client-urls set them
   * too. Accepts host:port, or a comma-separated list. Default: none.
   */
  readonly extraClientEndpoints?: string | readonly string[] | undefined;
  /**
   * URLs that serve only etcd's health checks and metrics, without a login; an http URL is unencrypted even in a
   * secured cluster. Accepts http://host:port or https://host:port, or a comma-separated list. Default: none.
   */
  readonly listenMetricsUrls?: string | readonly string[] | undefined;
  /**
   * Maximum total size of keys and values, up to 2,032 MiB; use the same value on all nodes. Writes that would exceed
   * the quota are rejected until keys are deleted; 0 selects 512 MiB, or less if the memory limit requires it. Accepts
   * a whole number of bytes. Default: 0.
   */
  readonly quotaBackendBytes?: number | undefined;
  /**
   * Whether `autoCompactionRetention` is a time or a number of revisions. Accepts periodic or revision. Default:
   * periodic.
   */
  readonly autoCompactionMode?: 'periodic' | 'revision' | undefined;
  /**
   * How much history to keep, as in etcd: a time in periodic mode, and a count in revision mode. Use the same value on
   * all nodes. 0 disables automatic compaction. If it is set, history counts toward the quota. Accepts a number of
   * hours or revisions, or a duration of at least 1s. Default: 10 minutes to 1 hour, as far as the history fits in the
   * quota.
   */
  readonly autoCompactionRetention?: number | string | undefined;
  /**
   * How long a key-value request waits for a leader before the request fails. Accepts a duration from 100ms to 600s.
   * Default: 4s.
   */
  readonly clusterRequestTimeout?: DurationOption | undefined;
  /**
   * Maximum size of a request from an etcd client; values above 10 MiB are treated as 10 MiB. Accepts a whole number of
   * bytes, at least 1024. Default: 1572864.
   */
  readonly maxRequestBytes?: number | undefined;
  /**
   * Maximum number of operations in a transaction from an etcd client. Accepts a whole number from 1 to 65536. Default:
   * 128.
   */
  readonly maxTxnOps?: number | undefined;
  /**
   * Interval between progress notifications to idle etcd watches that request them. Accepts a duration from 100ms to
   * 24h. Default: 600s.
   */
  readonly watchProgressNotifyInterval?: DurationOption | undefined;
}

export interface AccessOptions {
  /**
   * When authentication is enforced, write an audit log to this file. Each denied request, and each request that
   * changes the cluster, its nodes or its users, is logged as one line of JSON that identifies the caller. Accepts a
   * file. Default: the node's log.
   */
  readonly auditFile?: string | undefined;
  /**
   * Give clients in these networks, such as 10.0.1.0/24, full access to an unsecured node; other clients can only read
   * the cluster's status. Accepts a network in CIDR notation, or a comma-separated list. Default: only this machine and
   * the members' addresses.
   */
  readonly trustedClients?: string | readonly string[] | undefined;
  /**
   * Number of seconds for which the token from an etcd client's password login is valid. Accepts a whole number from 1
   * to 86400. Default: 86400.
   */
  readonly authTokenTtl?: number | undefined;
  /**
   * Another host name of this node, such as the name of a proxy or a Kubernetes Service. A certificate from the
   * cluster's CA includes it. Without TLS, the console, /metrics and /sd reject other public names. Accepts a host name
   * without a scheme or port (such as ops.example.com), or a comma-separated list of up to 32. Default: none.
   */
  readonly consoleName?: string | readonly string[] | undefined;
}

export interface ApplicationOptions {
  /**
   * Take no shards until the application has published its first endpoint with `setEndpoint`. Call that once your
   * server is listening, and before `ready`, which waits for shards. Default: false.
   */
  readonly waitForApp?: boolean | undefined;
  /**
   * Health check for the application; while it fails, the node's shards are moved to other nodes. A URL must respond
   * with a status below 400, `heartbeat` requires a call to `heartbeat()` between checks, and a command must exit with
   * 0. Accepts an http://host:port/path URL, a command, or the word "heartbeat". Default: no check.
   */
  readonly appCheck?: string | undefined;
  /**
   * Interval between application health checks, which is also the timeout for each check. Accepts a duration from 100ms
   * to 600s. Default: 2s.
   */
  readonly appCheckInterval?: DurationOption | undefined;
  /**
   * Number of consecutive checks that must fail before shards are moved off the node; the same number must succeed
   * before they are moved back. Accepts a whole number from 2 to 100. Default: 3.
   */
  readonly appCheckThreshold?: number | undefined;
  /**
   * Deployment that this node belongs to, such as a build number. During a rolling update, shards move only when their
   * node stops, and they go to nodes in the newest deployment. Higher numbers are newer; non-numeric names are ordered
   * by when they first appear. Accepts a number, or a name containing only letters, digits, ".", "_", "+" and "-".
   * Default: none.
   */
  readonly deployment?: string | number | undefined;
  /**
   * Make /healthz fail when this node has been without a lease for this long, so that a supervisor restarts the node;
   * 0ms disables this check. Accepts a duration from 0ms to 24h. Default: 0ms.
   */
  readonly healthzLease?: DurationOption | undefined;
}

export interface SerfAgentOptions {
  /**
   * Listen address for the Serf agent RPC, which the `serf` command uses; an address without a host binds to 127.0.0.1.
   * Accepts host:port or :port. Default: disabled, whereas Serf agents listen on 127.0.0.1:7373.
   */
  readonly serfRpcAddr?: EndpointOption | undefined;
  /**
   * Authentication key that Serf agent RPC clients must send. Accepts a key of 1 to 256 characters without whitespace.
   * Default: none, so anyone who can connect can control the node.
   */
  readonly serfRpcAuth?: string | undefined;
  /** Allow the Serf agent RPC to listen on a non-loopback address without a key. Default: false. */
  readonly serfRpcOpen?: boolean | undefined;
  /**
   * Use mDNS to find and join Serf agents that were started with this name as their `-discover` value. Accepts a name
   * of up to 57 characters, containing only letters, digits, "-" and "_". Default: not set.
   */
  readonly serfDiscover?: string | undefined;
  /**
   * Save the known members to this file in Serf's format, and rejoin through them after a crash. Accepts a path.
   * Default: none.
   */
  readonly snapshot?: string | undefined;
  /** Use the `snapshot` file to rejoin even after a graceful shutdown. Default: false. */
  readonly rejoinAfterLeave?: boolean | undefined;
  /**
   * Run a shell script when an event occurs. The script receives the same environment variables and input as it would
   * from a Serf agent. The event types are member-join, member-leave, member-failed, member-update, member-reap, user,
   * user:NAME, query and query:NAME. Accepts [event,…=]script. Default: none.
   */
  readonly eventHandler?: string | readonly string[] | undefined;
}

export interface ThreadOptions {
  /**
   * Where the node runs: "own" uses a worker thread, which your code cannot block, and "caller" uses the calling
   * thread, which needs less memory. Accepts own or caller. Default: "caller" for the funknode program, or "own" for an
   * embedded node.
   */
  readonly thread?: 'own' | 'caller' | undefined;
}

export interface CoalescingOptions {
  /**
   * Maximum time to batch member events for event handlers and RPC clients, after the first of a burst; 0ms disables
   * batching. Accepts a duration from 0ms to 1h. Default: 3s.
   */
  readonly coalescePeriod?: DurationOption | undefined;
  /**
   * Deliver a batch of member events early if no new one has arrived for this long; 0ms disables batching. Accepts a
   * duration from 0ms to 1h. Default: 1s.
   */
  readonly quiescentPeriod?: DurationOption | undefined;
  /**
   * Maximum time to batch user events that allow coalescing; 0ms disables batching. Accepts a duration from 0ms to 1h.
   * Default: 3s.
   */
  readonly userCoalescePeriod?: DurationOption | undefined;
  /**
   * Deliver a batch of user events early if no new coalescable event has arrived for this long; 0ms disables batching.
   * Accepts a duration from 0ms to 1h. Default: 1s.
   */
  readonly userQuiescentPeriod?: DurationOption | undefined;
}

export interface MonitoringOptions {
  /**
   * Metrics sink: "prometheus" exposes metrics at /metrics, and "none" disables them. Accepts prometheus or none
   * (blackhole). Default: prometheus.
   */
  readonly metrics?: 'prometheus' | 'none' | 'blackhole' | undefined;
  /**
   * Minimum severity of messages to log; in an embedded node, it applies only to `logger: console`. Accepts trace,
   * debug, info, warn or error. Default: info.
   */
  readonly logLevel?: 'trace' | 'debug' | 'info' | 'warn' | 'error' | undefined;
  /**
   * Log format of the `funknode` program, which has no effect on an embedded node. Accepts auto, text or json. Default:
   * auto.
   */
  readonly logFormat?: 'auto' | 'text' | 'json' | undefined;
}

export interface ClusterValues {
  readonly clusterName: string;
  readonly nodeId: NodeId | undefined;
  readonly role: 'voter' | 'non-voter' | 'non-member';
  readonly serviceName: string | undefined;
  readonly interface: string | undefined;
  readonly autoJoin: boolean;
  readonly voters: number;
  readonly leaderPriority: number;
  readonly raftProfile: 'fast' | 'steady';
  readonly leaseReads: boolean;
  readonly hostsNeverSuspend: boolean;
}

export interface CreationValues {
  readonly zeroconf: boolean;
  readonly join: readonly string[];
  readonly initialCluster: ReadonlyMap<string, string>;
  readonly initialClusterState: 'new' | 'existing';
  readonly minVoters: number | undefined;
  readonly replacementTimeout: number | undefined;
  readonly useStandaloneEtcd: boolean;
  readonly bootstrap: boolean;
  readonly bootstrapExpect: number | undefined;
  readonly raiseTokens: boolean;
}

export interface ShardValues {
  readonly shards: number;
  readonly shardHash: 'crc64' | 'murmur3' | undefined;
  readonly shardWeight: number;
  readonly lease: number | undefined;
  readonly clockDrift: number;
  readonly noShards: boolean;
  readonly ackTimeout: number;
  readonly releaseTimeout: number;
  readonly flapHold: number;
  readonly restartGrace: number;
}

export interface EtcdValues {
  readonly etcdEndpoints: readonly string[];
  readonly etcdPrefix: string | undefined;
  readonly etcdLease: number;
  readonly etcdCaFile: string | undefined;
  readonly etcdCertFile: string | undefined;
  readonly etcdKeyFile: string | undefined;
}

export interface StorageValues {
  readonly dataDir: string | undefined;
  readonly walDir: string | undefined;
  readonly inMemory: boolean;
}

export interface LivenessValues {
  readonly livenessInterval: number;
  readonly livenessRetries: number;
}

export interface TagValues {
  readonly tag: ReadonlyMap<string, string>;
}

export interface SecurityValues {
  readonly secret: readonly [string] | readonly [string, string] | undefined;
  readonly secretFile: string | undefined;
  readonly secure: boolean;
  readonly token: string | undefined;
  readonly caFile: string | undefined;
  readonly certFile: string | undefined;
  readonly keyFile: string | undefined;
  readonly tls: boolean;
  readonly plainConnections: 'refused' | 'accepted' | 'sent';
  readonly encrypt: Uint8Array | undefined;
  readonly keyringFile: string | undefined;
  readonly gossipVerifyIncoming: boolean;
  readonly gossipVerifyOutgoing: boolean;
  readonly label: string | undefined;
  readonly skipInboundLabelCheck: boolean;
  readonly cidrsAllowed: readonly IpNetwork[];
}

export interface EtcdTlsValues {
  readonly peerTrustedCaFile: string | undefined;
  readonly peerCertFile: string | undefined;
  readonly peerKeyFile: string | undefined;
  readonly peerCertAllowedCn: readonly string[];
  readonly peerCertAllowedHostname: readonly string[];
  readonly clientCertAuth: boolean;
  readonly tlsMinVersion: 'TLS1.2' | 'TLS1.3';
  readonly cipherSuites: readonly string[];
}

export interface TuningValues {
  readonly profile: 'lan' | 'wan' | 'local';
  readonly disableCoordinates: boolean;
  readonly disableTcpPings: boolean;
  readonly disableNameResolution: boolean;
  readonly validateNodeNames: boolean;
  readonly gossipCompression: boolean;
  readonly probeInterval: number | undefined;
  readonly probeTimeout: number | undefined;
  readonly indirectChecks: number | undefined;
  readonly suspicionMult: number | undefined;
  readonly suspicionMaxTimeoutMult: number | undefined;
  readonly awarenessMaxMultiplier: number | undefined;
  readonly gossipInterval: number | undefined;
  readonly gossipNodes: number | undefined;
  readonly gossipToTheDeadTime: number | undefined;
  readonly refusalTime: number | undefined;
  readonly retransmitMult: number | undefined;
  readonly pushPullInterval: number | undefined;
  readonly tcpTimeout: number | undefined;
  readonly deadNodeReclaimTime: number | undefined;
  readonly reconnectInterval: number | undefined;
  readonly reconnectTimeout: number | undefined;
  readonly tombstoneTimeout: number | undefined;
  readonly reapInterval: number | undefined;
  readonly recentIntentTimeout: number | undefined;
  readonly broadcastTimeout: number | undefined;
  readonly leavePropagateDelay: number | undefined;
  readonly userEventSizeLimit: number | undefined;
  readonly querySizeLimit: number | undefined;
  readonly queryResponseSizeLimit: number | undefined;
  readonly queryTimeoutMult: number | undefined;
  readonly tagsSizeLimit: number | undefined;
  readonly queueCheckInterval: number | undefined;
  readonly queueDepthWarning: number | undefined;
  readonly maxQueueDepth: number | undefined;
  readonly minQueueDepth: number | undefined;
  readonly udpBufferSize: number | undefined;
  readonly eventBuffer: number | undefined;
  readonly queryBuffer: number | undefined;
  readonly serfProtocol: number | undefined;
}

export interface EndpointValues {
  readonly advertise: Endpoint | undefined;
  readonly serfEndpoint: Endpoint | undefined;
  readonly serfEndpointAdvertise: Endpoint | undefined;
  readonly raftEndpoint: Endpoint | undefined;
  readonly raftEndpointAdvertise: Endpoint | undefined;
  readonly managementEndpoint: Endpoint | undefined;
  readonly managementEndpointAdvertise: Endpoint | undefined;
  readonly livenessEndpoint: Endpoint | undefined;
  readonly livenessEndpointAdvertise: Endpoint | undefined;
  readonly httpEndpoint: Endpoint | undefined;
  readonly httpEndpointAdvertise: Endpoint | undefined;
}

export interface ClientValues {
  readonly clientEndpoint: Endpoint | undefined;
  readonly clientEndpointAdvertise: Endpoint | undefined;
  readonly extraClientEndpoints: readonly Endpoint[];
  readonly listenMetricsUrls: readonly string[];
  readonly quotaBackendBytes: number;
  readonly autoCompactionMode: 'periodic' | 'revision';
  readonly autoCompactionRetention: number | { readonly ms: number } | undefined;
  readonly clusterRequestTimeout: number;
  readonly maxRequestBytes: number;
  readonly maxTxnOps: number;
  readonly watchProgressNotifyInterval: number;
}

export interface ProgramValues {
  readonly forceNewCluster: boolean;
  readonly tokenFloor: string | undefined;
  readonly signalUpgrade: boolean;
  readonly homeDir: string | undefined;
  readonly logDir: string | undefined;
  readonly cpuProfileFile: string | undefined;
  readonly memoryProfileFile: string | undefined;
  readonly initialObjectConfigFiles: readonly string[];
  readonly objectsDumpInterval: number | undefined;
  readonly maxCallSendMsgSize: number;
  readonly statusUpdateMaxBatchSize: number;
  readonly disableAccess: boolean;
}

export interface AccessValues {
  readonly auditFile: string | undefined;
  readonly trustedClients: readonly IpNetwork[];
  readonly authTokenTtl: number;
  readonly consoleName: readonly string[];
}

export interface ApplicationValues {
  readonly waitForApp: boolean;
  readonly appCheck: string | undefined;
  readonly appCheckInterval: number;
  readonly appCheckThreshold: number;
  readonly deployment: string | undefined;
  readonly healthzLease: number;
}

export interface SerfAgentValues {
  readonly serfRpcAddr: Endpoint | undefined;
  readonly serfRpcAuth: string | undefined;
  readonly serfRpcOpen: boolean;
  readonly serfDiscover: string | undefined;
  readonly snapshot: string | undefined;
  readonly rejoinAfterLeave: boolean;
  readonly eventHandler: readonly HandlerSpec[];
}

export interface ThreadValues {
  readonly thread: 'own' | 'caller' | undefined;
}

export interface CoalescingValues {
  readonly coalescePeriod: number;
  readonly quiescentPeriod: number;
  readonly userCoalescePeriod: number;
  readonly userQuiescentPeriod: number;
}

export interface MonitoringValues {
  readonly metrics: 'prometheus' | 'none';
  readonly logLevel: 'trace' | 'debug' | 'info' | 'warn' | 'error';
  readonly logFormat: 'auto' | 'text' | 'json';
}
