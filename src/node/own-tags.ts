/** Computes the tags that a node publishes, based on its settings. */
import type { NodeConfig } from '../config/node-config.ts';
import { type Endpoint, formatEndpoint } from '../model/endpoint.ts';
import type { TlsIdentity } from '../io/tls/tls-identity.ts';
import {
  TAG_APPLICATION,
  TAG_CERTIFICATE,
  TAG_DEPLOYMENT,
  TAG_ENTITIES,
  TAG_PLAIN,
  TAG_PRIORITY,
  TAG_ROLE,
  TAG_SERVICE_NAME,
  TAG_WEIGHT,
} from '../model/tags.ts';
import { certificateTag } from '../io/tls/node-certificates.ts';

export interface RunnerConfig extends NodeConfig {
  /** Whether the node starts with entities, which must be admitted before it takes shards. */
  readonly hasEntities?: boolean;
}

/** Returns the node's tags. `identity` is given if the node has a certificate. */
export function ownTags(
  config: RunnerConfig,
  endpoints: ReadonlyMap<string, Endpoint>,
  identity?: Pick<TlsIdentity, 'plain' | 'material'>,
): Map<string, string> {
  const tags = new Map(config.tags);
  for (const [name, endpoint] of endpoints) tags.set(name, formatEndpoint(endpoint));
  tags.set(TAG_SERVICE_NAME, config.serviceName ?? config.clusterName);
  tags.set(TAG_ROLE, config.kind);
  if (identity !== undefined) tags.set(TAG_PLAIN, identity.plain);
  if (identity !== undefined && identity.material.domain === undefined)
    tags.set(TAG_CERTIFICATE, certificateTag(identity.material.certificate));
  if (config.appCheck !== undefined) tags.set(TAG_APPLICATION, 'starting');
  if (config.hasEntities === true && config.wantsShards) tags.set(TAG_ENTITIES, 'checking');
  if (config.deployment !== undefined)
    tags.set(TAG_DEPLOYMENT, `${config.deployment}@${Math.floor(performance.timeOrigin)}`);
  if (config.shardWeight !== 1) tags.set(TAG_WEIGHT, String(config.shardWeight));
  if (config.leaderPriority !== 0) tags.set(TAG_PRIORITY, String(config.leaderPriority));
  return tags;
}
