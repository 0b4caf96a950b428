/** The well-known gossip tags. Values of `ep.*` are `host:port`. */

export const TAG_SERVICE_NAME = 'meta.serviceName';
/** Cluster id in base64url; absent while a node is undecided. */
export const TAG_CLUSTER_ID = 'fn.cid';
/** `voter`, `non-voter` or `non-member`. */
export const TAG_ROLE = 'fn.role';
/** The data id: with the node id it identifies the Raft member. */
export const TAG_DATA_ID = 'fn.stamp';

/** The highest feature of the log that the node reads (model/features.ts); absent for version 0.1.0, which reads none. */
export const TAG_FEATURES = 'fn.reads';

/** A node's share of the shards relative to others, if it is not 1. */
export const TAG_WEIGHT = 'fn.weight';
/** Of a node that checks its application: `down` while that fails, `doubt` once it has begun to, `starting` until it works; absent while it works. */
export const TAG_APPLICATION = 'fn.app';
export const APPLICATION_STATES = ['down', 'doubt', 'starting'] as const;
/** The deployment that a node is of, and when its process began, in milliseconds since 1970: `v7@1797877607486`. */
export const TAG_DEPLOYMENT = 'fn.deployment';
/** Nodes with the same value may fail together. */
export const TAG_ZONE = 'zone';

/** The id of the cluster with the same name to which the node's own cluster has given way; absent while it goes on. */
export const TAG_YIELDS = 'fn.yields';

/** Of a node that an operator has taken out of the cluster, and that still runs; else absent. */
export const TAG_REMOVED = 'fn.removed';

/** Present from a request to drain the node until it is undrained or restarts. A graceful stop does not set it. */
export const TAG_DRAINED = 'fn.drained';

/** How far the node is while the certificate authority is exchanged (io/tls/authority-exchange.ts); else absent. */
export const TAG_AUTHORITY = 'fn.authority';

/** The digest of the complete set, if gossip carries only a part of the node's tags (wire/serf/tag-set.ts). */
export const TAG_SET = 'fn.tags';

/** Of a node that has a certificate: what becomes of connections without TLS, as in `PlainConnections` (io/tls/tls-identity.ts). */
export const TAG_PLAIN = 'fn.plain';

/** `low` or `full` while the disk of a voter is short of space for its log; else absent. */
export const TAG_STORAGE = 'fn.storage';

/** Why a voter should not lead, as a {@link HealthProblem}; absent if it is healthy. */
export const TAG_HEALTH_PROBLEM = 'fn.ailment';
/** The leader priority of a voter, a whole number; absent for 0. */
export const TAG_PRIORITY = 'fn.priority';
/** The minimum number of voters that the options of a voter declare; absent if they declare none. */
export const TAG_MIN_VOTERS = 'fn.min';

/** Marks a stand-in (node/stand-ins.ts). The value is the id of the node that runs it. */
export const TAG_STAND_IN = 'fn.standin';

export const TAG_EP_SERF = 'ep.serf';
export const TAG_EP_RAFT = 'ep.raft';
export const TAG_EP_LIVENESS = 'ep.liveness';
export const TAG_EP_HTTP = 'ep.http';
/** Where clients of etcd connect. */
export const TAG_EP_CLIENT = 'ep.client';
/** The management endpoint, under the name that clusterfunk's control tool looks for. */
export const TAG_EP_MANAGEMENT = 'ep.clusterfunk.management';

/** Gossip must carry these itself: other nodes identify the node by them, and decide by them what they may send it. */
export const ESSENTIAL_TAGS: readonly string[] = [
  TAG_SERVICE_NAME,
  TAG_EP_RAFT,
  TAG_DATA_ID,
  TAG_ROLE,
  TAG_CLUSTER_ID,
  TAG_FEATURES,
];

/**
 * If not all tags fit into gossip, these come first, in this order; then other endpoints, then the rest, each by name. Plain Serf agents and
 * clusterfunk's tools only see the tags in gossip.
 */
export const META_ORDER: readonly string[] = [
  ...ESSENTIAL_TAGS,
  TAG_YIELDS,
  TAG_PLAIN,
  TAG_EP_LIVENESS,
  TAG_EP_SERF,
  TAG_EP_MANAGEMENT,
  TAG_EP_HTTP,
  TAG_EP_CLIENT,
  TAG_ZONE,
  TAG_WEIGHT,
  TAG_APPLICATION,
  TAG_DRAINED,
  TAG_DEPLOYMENT,
  'role',
  'ep.management',
  'ep.metrics',
];

/** Names of endpoints that are read from another tag unless they are published themselves. */
export const ENDPOINT_ALIASES: Readonly<Record<string, string>> = {
  'ep.management': TAG_EP_MANAGEMENT,
  'ep.metrics': TAG_EP_HTTP,
};
