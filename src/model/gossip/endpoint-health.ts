/** Derives the health of a member's endpoints from its tags. */
import { applicationState, TAG_ATTACHMENT, TAG_DRAINED } from './tags.ts';

/**
 * Whether an endpoint should get new requests. It is `starting` until its node's application check has passed for the
 * first time, `failing` from the first failed check, and `drained` while its node is drained. It is also `failing`
 * while the node's entities are unhealthy, or a required application is not attached.
 */
export type EndpointHealth = 'healthy' | 'starting' | 'failing' | 'drained';

/** `tag` returns the value of one of a live member's tags. */
export function endpointHealth(tag: (name: string) => string | undefined): EndpointHealth {
  const application = applicationState(tag);
  if (application !== undefined) return application === 'starting' ? 'starting' : 'failing';
  if (tag(TAG_ATTACHMENT) === 'absent') return 'failing';
  if (tag(TAG_ATTACHMENT) === 'starting') return 'starting';
  return tag(TAG_DRAINED) === undefined ? 'healthy' : 'drained';
}

export function isHealthy(tags: ReadonlyMap<string, string>): boolean {
  return endpointHealth((name) => tags.get(name)) === 'healthy';
}
