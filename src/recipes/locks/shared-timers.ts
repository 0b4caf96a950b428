/** Leases that delete long-lived keys. Keys that expire at about the same time share one, because leases are limited. */
import type { LeaseId } from '../../model/kv/kv.ts';
import type { Context } from '../context.ts';
import type { Session } from '../session.ts';

/** A key may outlive its time by this fraction. */
const SLACK = 1 / 16;

/** The leases by their end, on the monotonic clock. */
const LEASES: WeakMap<Session, Map<number, Promise<LeaseId>>> = new WeakMap();

/** Resolves with a lease that is never renewed, expires no sooner than `ms` from now, and is not the `missing` one. */
export async function sharedTimer(context: Context, ms: number, missing?: LeaseId): Promise<LeaseId> {
  const session = await context.session();
  const leases = LEASES.get(session) ?? new Map<number, Promise<LeaseId>>();
  LEASES.set(session, leases);
  const now = context.clocks.monotonic();
  // With powers of two, similar durations also share their leases.
  const stepMs = 2 ** Math.floor(Math.log2(ms * SLACK));
  const end = Math.ceil((now + ms) / stepMs) * stepMs;
  const known = leases.get(end);
  if (known !== undefined) {
    const lease = await known;
    if (lease !== missing) return lease;
    // Another caller may already have replaced it.
    if (leases.get(end) === known) leases.delete(end);
    return await sharedTimer(context, ms);
  }
  for (const earlier of leases.keys()) if (earlier <= now) leases.delete(earlier);
  const granting = context.grantTimer(end - now);
  leases.set(end, granting);
  granting.catch(() => leases.delete(end));
  return await granting;
}
