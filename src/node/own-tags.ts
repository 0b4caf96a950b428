/** Computes the tags that a node publishes, based on its settings. */
import type { NodeConfig } from '../config/node-config.ts';
import { type Endpoint, formatEndpoint } from '../model/endpoint.ts';
import type { TlsMaterial } from '../io/tls/tls-identity.ts';
import {
  TAG_APPLICATION,
  TAG_ATTACHMENT,
  TAG_CERTIFICATE,
  TAG_CERTIFICATE_ID,
  TAG_DEPLOYMENT,
  TAG_ENTITIES,
  TAG_PRIORITY,
  TAG_ROLE,
  TAG_SERVICE_NAME,
  TAG_TASKS,
  TAG_WEIGHT,
} from '../model/gossip/tags.ts';
import { expiryOf, keyDigest, nameDigest, parseCertificate } from '../io/tls/node-certificates.ts';
import { identityIn } from '../io/tls/secure-names.ts';
import { certificateIdTag } from '../model/security/node-certificate.ts';

export interface RunnerConfig extends NodeConfig {
  /** Whether the node starts with entities, which must be admitted before it takes shards. */
  readonly hasEntities?: boolean;
  /** The value of `fn.tasks` for the sets that were declared before the start, so that the first map can place them. */
  readonly taskSets?: string | undefined;
  /** Whether an application may attach to the node, or must before it takes shards. An embedded node allows neither. */
  readonly attachment?: 'optional' | 'required';
}

/** Returns true if the node takes no shards until the application that embeds it has published an endpoint. */
export function waitsForEndpoint({ waitForApp, attachment, wantsShards }: RunnerConfig): boolean {
  return waitForApp && attachment === undefined && wantsShards;
}

/** Returns the node's tags. `trustTags` describe its certificate, if it has one. */
export function ownTags(
  config: RunnerConfig,
  endpoints: ReadonlyMap<string, Endpoint>,
  trustTags: ReadonlyMap<string, string> = new Map(),
): Map<string, string> {
  const tags = new Map(config.tags);
  for (const [name, endpoint] of endpoints) tags.set(name, formatEndpoint(endpoint));
  tags.set(TAG_SERVICE_NAME, config.serviceName ?? config.clusterName);
  tags.set(TAG_ROLE, config.kind);
  for (const [name, value] of trustTags) tags.set(name, value);
  if (config.appCheck !== undefined) tags.set(TAG_APPLICATION, 'starting');
  if (config.attachment === 'required' && config.wantsShards) tags.set(TAG_ATTACHMENT, 'absent');
  if (waitsForEndpoint(config)) tags.set(TAG_ATTACHMENT, 'starting');
  if (config.hasEntities === true && config.wantsShards) tags.set(TAG_ENTITIES, 'checking');
  if (config.taskSets !== undefined) tags.set(TAG_TASKS, config.taskSets);
  if (config.deployment !== undefined)
    tags.set(TAG_DEPLOYMENT, `${config.deployment}@${Math.floor(performance.timeOrigin)}`);
  if (config.shardWeight !== 1) tags.set(TAG_WEIGHT, String(config.shardWeight));
  if (config.leaderPriority !== 0) tags.set(TAG_PRIORITY, String(config.leaderPriority));
  return tags;
}

/** Returns the tags that announce the node's certificate. See `AnnouncedCertificate`. */
export function certificateTags({ certificate: pem, domain }: TlsMaterial, validAt: number): Map<string, string> {
  const certificate = parseCertificate(pem);
  const named = domain === undefined ? undefined : identityIn(certificate, domain);
  const id = domain === undefined ? keyDigest(certificate) : String(named?.since ?? 0);
  const expiresAt = named?.kind === 'node' && named.role === 'voter' ? 0 : expiryOf(certificate);
  const tags = new Map([[TAG_CERTIFICATE_ID, certificateIdTag(id, validAt, expiresAt)]]);
  return domain === undefined ? tags.set(TAG_CERTIFICATE, nameDigest(certificate.subject?.CN)) : tags;
}
