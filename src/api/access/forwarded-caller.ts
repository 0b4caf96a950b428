/**
 * Identifies the caller from the connection and the call's metadata, including when another node has forwarded the
 * call.
 */
import type { Caller, Peer } from '../../model/security/access.ts';

/**
 * The metadata key that carries the user whose certificate was verified by the forwarding node. It is accepted only
 * from voters.
 */
const USER_KEY = 'funk-user';

/** Identifies the caller. `getHeader` returns the first value of the given metadata key or header. */
export function callerOf(peer: Peer, getHeader: (name: string) => string | undefined): Caller {
  const { identity } = peer;
  const token = (getHeader('authorization') ?? getHeader('token'))?.replace(/^bearer /i, '');
  const user = getHeader(USER_KEY);
  // Trust only voters, because other peers could impersonate any user.
  if (user === undefined || identity?.kind !== 'node' || identity.role !== 'voter') return { ...peer, token };
  const [name = '', since] = user.split('.');
  const named = { user: Buffer.from(name, 'base64url').toString(), ...(since && { since: Number(since) }) };
  return { ...peer, identity: { kind: 'user', domain: identity.domain, ...named }, token, isForwarded: true };
}

/** Returns the metadata to send with a forwarded call, so that the other node authorizes the same caller. */
export function forwardingMetadata({ identity, token }: Caller): Readonly<Record<string, string>> {
  if (token !== undefined) return { authorization: token };
  if (identity?.kind !== 'user') return {};
  const since = identity.since === undefined ? '' : `.${identity.since}`;
  return { [USER_KEY]: Buffer.from(identity.user).toString('base64url') + since };
}
