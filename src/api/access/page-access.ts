/** Controls access to the pages served over HTTP. */
import type { IncomingHttpHeaders } from 'node:http';
import type { Caller, AccessRequirement, Peer } from '../../model/security/access.ts';
import { type AccessControl, decide } from './access-control.ts';
import { callerOf } from './forwarded-caller.ts';

export interface RefusedPage {
  readonly status: 401 | 403 | 503;
  readonly body: string;
}

/** The challenge for a 401 response, which makes browsers prompt for a user name and password. */
export const AUTHENTICATE = 'Basic realm="funknode", charset="UTF-8"';
const READ: AccessRequirement = { kind: 'manage', permission: 'read' };

/**
 * Returns true if the caller may see the full details of a page that is polled every few seconds. Other callers see a
 * reduced version. The check is synchronous, so a password is accepted only if it has already been verified for another
 * page.
 */
export function maySeeAll(access: AccessControl, peer: () => Peer, headers: IncomingHttpHeaders): boolean {
  return (
    !access.isEnforced ||
    access.refusal(
      callerOf(peer(), (name) => headers[name]?.toString()),
      READ,
    ) === undefined
  );
}

/**
 * Returns the error response, or undefined if the caller may see the page. `peer` is called only if access control is
 * enforced.
 */
export async function checkPageAccess(
  access: AccessControl,
  peer: () => Peer,
  headers: IncomingHttpHeaders,
  path: string,
): Promise<RefusedPage | undefined> {
  if (!access.isEnforced) return undefined;
  const caller: Caller = callerOf(peer(), (name) => headers[name]?.toString());
  const refusal = await decide(access, caller, [READ]);
  if (refusal === undefined || refusal.kind === 'unready') return undefined;
  if (refusal.kind === 'unverified') return { status: 503, body: `${refusal.reason}\n` };
  access.record(caller, `GET ${path}`, refusal);
  return { status: refusal.kind === 'unknown' ? 401 : 403, body: `${refusal.reason}\n` };
}

/** Returns the expiry time of the request's token in Unix milliseconds, if it has one. */
export function tokenExpiry(access: AccessControl, peer: () => Peer, headers: IncomingHttpHeaders): number | undefined {
  if (!access.isEnforced || headers.authorization === undefined) return undefined;
  return access.principalOf(callerOf(peer(), (name) => headers[name]?.toString())).endsAt;
}
