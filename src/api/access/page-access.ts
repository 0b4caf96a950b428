/** Who may see the pages of the HTTP servers. */
import type { IncomingHttpHeaders } from 'node:http';
import type { Caller, Need, Peer } from '../../model/access.ts';
import { type AccessControl, decide } from './access-control.ts';
import { callerOf } from './passed-caller.ts';

export interface RefusedPage {
  readonly status: 401 | 403;
  readonly body: string;
}

/** With a page of status 401: browsers then ask for a user and password. */
export const AUTHENTICATE = 'Basic realm="funknode", charset="UTF-8"';
const READ: Need = { kind: 'manage', right: 'read' };

/** For a page that is asked for every few seconds, and tells others less. Answers at once: a password that no other page has checked counts for nothing. */
export function maySeeAll(access: AccessControl, peer: () => Peer, headers: IncomingHttpHeaders): boolean {
  return (
    !access.isEnforced ||
    access.refusal(
      callerOf(peer(), (name) => headers[name]?.toString()),
      READ,
    ) === undefined
  );
}

/** Undefined: the caller may see it. `peer` is asked only where users are enforced. */
export async function refusalOfPage(
  access: AccessControl,
  peer: () => Peer,
  headers: IncomingHttpHeaders,
  path: string,
): Promise<RefusedPage | undefined> {
  if (!access.isEnforced) return undefined;
  const caller: Caller = callerOf(peer(), (name) => headers[name]?.toString());
  const refusal = await decide(access, caller, [READ]);
  if (refusal === undefined || refusal.kind === 'unready') return undefined;
  access.record(caller, `GET ${path}`, refusal);
  return { status: refusal.kind === 'unknown' ? 401 : 403, body: `${refusal.reason}\n` };
}
