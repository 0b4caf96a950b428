/** Implements funk.v1 ReadAudit, which returns the most recent requests that this node has allowed or denied. */
import type { ReadAuditRequest__Output } from '../../../../gen/funk/v1/ReadAuditRequest.ts';
import type { ReadAuditResponse } from '../../../../gen/funk/v1/ReadAuditResponse.ts';
import { SystemClock } from '../../../../io/system-clock.ts';
import type { HandlerContext, UnaryCall } from '../../rpc.ts';

const LIMIT = 100;

export function readAudit(
  { access }: HandlerContext,
  { request: { limit } }: UnaryCall<ReadAuditRequest__Output>,
): ReadAuditResponse {
  const now = new SystemClock().wall();
  const entries = access.audit(limit === 0 ? LIMIT : limit).map(({ at, user = '', node = '', ...record }) => ({
    ...record,
    ageMs: Math.max(0, now - at),
    user,
    nodeId: node,
  }));
  return { entries };
}
