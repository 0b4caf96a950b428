/** Who calls, from the connection and from what is sent with the call; also when another node passes the call on. */
import type { Caller, Peer } from '../../model/access.ts';

/** Set by voters alone: the user whose certificate they have seen. */
const USER_KEY = 'funk-user';

/** `sent`: the first value of a name in the metadata or headers. */
export function callerOf(peer: Peer, sent: (name: string) => string | undefined): Caller {
  const { identity } = peer;
  const token = (sent('authorization') ?? sent('token'))?.replace(/^bearer /i, '');
  const user = sent(USER_KEY);
  // The others could take any user's place.
  if (user === undefined || identity?.kind !== 'node' || identity.role !== 'voter') return { ...peer, token };
  const [name = '', since] = user.split('.');
  const named = { user: Buffer.from(name, 'base64url').toString(), ...(since && { since: Number(since) }) };
  return { ...peer, identity: { kind: 'user', domain: identity.domain, ...named }, token };
}

/** To send when a call is passed on: the other node then checks the same caller. */
export function passedOn({ identity, token }: Caller): Readonly<Record<string, string>> {
  if (token !== undefined) return { authorization: token };
  if (identity?.kind !== 'user') return {};
  const since = identity.since === undefined ? '' : `.${identity.since}`;
  return { [USER_KEY]: Buffer.from(identity.user).toString('base64url') + since };
}
