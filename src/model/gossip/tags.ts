/** The well-known gossip tags. The values of `ep.*` tags have the form `host:port`. */

export const TAG_SERVICE_NAME = 'meta.serviceName';
/** The cluster ID in base64url. It is absent until the node has created or joined a cluster. */
export const TAG_CLUSTER_ID = 'fn.cid';
/** The node's role: `voter`, `non-voter` or `non-member`. */
export const TAG_ROLE = 'fn.role';
/** The data ID. Together with the node ID, it identifies the Raft member. */
export const TAG_DATA_ID = 'fn.stamp';

/** The highest log feature that the node supports (model/cluster/features.ts). */
export const TAG_FEATURES = 'fn.reads';

/** The node's share of the shards relative to other nodes. It is absent if the weight is 1. */
export const TAG_WEIGHT = 'fn.weight';
/**
 * The result of the node's application check: `starting` until the application is healthy, `doubt` once checks have
 * started to fail, and `down` while it is considered failed. It is absent while the application is healthy.
 */
export const TAG_APPLICATION = 'fn.app';
const APPLICATION_STATES = ['down', 'doubt', 'starting'] as const;
/**
 * The state of the node's entities, if they are not healthy. It is `checking` or `refused` until they have been
 * admitted to the cluster, and `doubt` or `down` while they cannot use their database.
 */
export const TAG_ENTITIES = 'fn.entities';
/** The most severe state comes first. */
export const ENTITY_STATES = ['refused', 'checking', 'down', 'doubt'] as const;
/**
 * Set while a node that needs an attached application has none: `absent`, or `leaving` while the application releases
 * its shards. On an embedded node with `waitForApp`, it is `starting` until the application has published an endpoint.
 */
export const TAG_ATTACHMENT = 'fn.attachment';
/** The task sets that the node's application declares (task-sets.ts). It is absent if there are none. */
export const TAG_TASKS = 'fn.tasks';
/** Set while a stopping node's tasks are returning. Voters that stop meanwhile wait, so that those can still save. */
export const TAG_FINISHING = 'fn.finishing';
/** The node's deployment name and the process start time in Unix milliseconds, such as `v7@1797877607486`. */
export const TAG_DEPLOYMENT = 'fn.deployment';
/** The node's failure zone. Nodes with the same value may fail together. */
export const TAG_ZONE = 'zone';

/**
 * The ID of the cluster that the node's own cluster has yielded to after a name conflict. It is absent unless the
 * cluster has yielded.
 */
export const TAG_YIELDS = 'fn.yields';

/** How the node treats another cluster with the same name. See {@link MergeStatus}. */
export const TAG_MERGE = 'fn.merge';

/** Present only on a node that an operator has removed from the cluster, but that is still running. */
export const TAG_REMOVED = 'fn.removed';

/**
 * Set when an operator drains the node, and present until it is undrained or restarts. A graceful stop does not set it.
 */
export const TAG_DRAINED = 'fn.drained';
/** The value of {@link TAG_DRAINED} on a node that takes no shards even after an undrain. Otherwise, it is `yes`. */
export const DRAINED_WITHOUT_SHARDS = 'no-shards';

/** The node's progress in a CA rotation (io/tls/ca-rotation.ts). It is absent at other times. */
export const TAG_CA = 'fn.authority';

/** The digest of the complete tag set, if gossip carries only some of the node's tags (wire/serf/tag-set.ts). */
export const TAG_SET = 'fn.tags';

/** How a node with a certificate treats plaintext connections. See `PlainConnections` in io/tls/tls-identity.ts. */
export const TAG_PLAIN = 'fn.plain';
/** A digest of the common name in a node's certificate, if it comes from the operator's own CA. */
export const TAG_CERTIFICATE = 'fn.cn';
/** Distinguishes a node's certificate from others with the same name. See `AnnouncedCertificate`. */
export const TAG_CERTIFICATE_ID = 'fn.cert';
/** Identifies the secrets that a node has (model/security/secret-change.ts). It is absent on a node without one. */
export const TAG_SECRET = 'fn.secret';

/** The tags that decide which certificates other nodes trust. Only the node itself can set or remove them. */
export const TRUST_TAGS: readonly string[] = [
  TAG_PLAIN,
  TAG_CERTIFICATE,
  TAG_CERTIFICATE_ID,
  TAG_SECRET,
  TAG_CA,
  TAG_REMOVED,
];

/** Set to `low` or `full` while a voter is low on disk space for its log. It is absent otherwise. */
export const TAG_STORAGE = 'fn.storage';

/** The {@link UnfitReason} that makes a voter unfit to lead. It is absent if the voter is healthy. */
export const TAG_HEALTH_PROBLEM = 'fn.ailment';
/** The problems that the node has observed (model/health/health-report.ts). It is absent if there are none. */
export const TAG_HEALTH = 'fn.health';
/** A voter's leader priority, as an integer. It is absent if the priority is 0. */
export const TAG_PRIORITY = 'fn.priority';
/** The minimum number of voters that is configured in a voter's options. It is absent if no minimum is configured. */
export const TAG_MIN_VOTERS = 'fn.min';
/** The largest quota, in bytes, that a voter has the memory for. It is absent if memory does not limit the quota. */
export const TAG_CAPACITY = 'fn.capacity';

/** The host name of the node's machine, for messages. It is absent if it equals the node ID, or space is short. */
export const TAG_HOST = 'fn.host';
/** The last locations of the voters that a restarted node is waiting for, separated by commas (node-location.ts). */
export const TAG_AWAITS = 'fn.awaits';

/** Marks a stand-in (node/stand-ins.ts). The value is the ID of the node that runs it. */
export const TAG_STAND_IN = 'fn.standin';

export const TAG_EP_SERF = 'ep.serf';
export const TAG_EP_RAFT = 'ep.raft';
export const TAG_EP_LIVENESS = 'ep.liveness';
export const TAG_EP_HTTP = 'ep.http';
export const TAG_EP_METRICS = 'ep.metrics';
/** The node's own HTTP endpoint. It is present only if the application has replaced or removed `ep.http`. */
export const TAG_OWN_HTTP = 'fn.http';
/** The endpoint that etcd clients connect to. */
export const TAG_EP_CLIENT = 'ep.client';
/** The management endpoint, under the name that clusterfunk's control tool looks for. */
export const TAG_EP_MANAGEMENT = 'ep.clusterfunk.management';

/**
 * The tags that must always be included directly in gossip messages. Other nodes use them to identify the node and to
 * decide what they may send to it.
 */
export const ESSENTIAL_TAGS: readonly string[] = [
  TAG_SERVICE_NAME,
  TAG_EP_RAFT,
  TAG_DATA_ID,
  TAG_ROLE,
  TAG_CLUSTER_ID,
  TAG_FEATURES,
];

/**
 * The tags that take priority, in this order, if not all tags fit in gossip. They are followed by the other endpoints
 * and then the remaining tags, each sorted by name. Plain Serf agents and clusterfunk's tools see only the tags in
 * gossip.
 */
export const META_ORDER: readonly string[] = [
  ...ESSENTIAL_TAGS,
  TAG_MERGE,
  TAG_YIELDS,
  TAG_CERTIFICATE,
  TAG_CERTIFICATE_ID,
  TAG_PLAIN,
  TAG_EP_LIVENESS,
  TAG_EP_SERF,
  TAG_EP_MANAGEMENT,
  TAG_EP_HTTP,
  TAG_OWN_HTTP,
  TAG_EP_CLIENT,
  TAG_ZONE,
  TAG_WEIGHT,
  TAG_APPLICATION,
  TAG_ENTITIES,
  TAG_ATTACHMENT,
  TAG_DRAINED,
  TAG_FINISHING,
  TAG_DEPLOYMENT,
  TAG_TASKS,
  'role',
  'ep.management',
  TAG_EP_METRICS,
];

/** Maps endpoint names to the fallback tags that are used when those names are not published. */
export const ENDPOINT_ALIASES: Readonly<Record<string, string>> = {
  'ep.management': TAG_EP_MANAGEMENT,
  [TAG_EP_METRICS]: TAG_EP_HTTP,
};

/** Returns the `host:port` of a member's metrics and console. */
export function ownHttpAddress(tags: ReadonlyMap<string, string>): string | undefined {
  return tags.get(TAG_OWN_HTTP) ?? tags.get(TAG_EP_HTTP);
}

/** Combines the result of the application check with the state of the entities. Undefined means healthy. */
export function applicationState(
  tag: (name: string) => string | undefined,
): (typeof APPLICATION_STATES)[number] | undefined {
  const entities = tag(TAG_ENTITIES);
  if (entities === 'refused' || entities === 'down') return 'down';
  const state = tag(TAG_APPLICATION) ?? entities;
  return APPLICATION_STATES.find((known) => known === state);
}

/** Returns true if the node must not take shards, because its application is absent or not admitted. */
export function awaitsAdmission(tags: ReadonlyMap<string, string>): boolean {
  const state = tags.get(TAG_ENTITIES);
  return state === 'checking' || state === 'refused' || tags.has(TAG_ATTACHMENT);
}
