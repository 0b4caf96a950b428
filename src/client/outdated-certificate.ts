/** Decides when to replace a connection, which a node closes once the certificate that opened it is no longer valid. */
import { X509Certificate } from 'node:crypto';
import { SystemClock } from '../io/system-clock.ts';
import { SystemRandom } from '../io/system-random.ts';
import { isIssuedBy } from '../io/tls/node-certificates.ts';
import type { ClusterCredentials } from './client-options.ts';
import type { CurrentCredentials } from './current-credentials.ts';

export const OUTDATED_CHECK_INTERVAL_MS = 15_000;
const MARGIN_OF_LIFETIME = 0.05;

/**
 * Calls `replace` when a connection that has presented the certificate `opened` should switch to the current one, and
 * again at each check until it succeeds. Returns a function that stops the checks.
 */
export function whenOutdated(
  opened: string,
  credentials: CurrentCredentials,
  replace: () => Promise<void>,
): () => void {
  const jitter = new SystemRandom().next();
  const clock = new SystemClock();
  const check = async (): Promise<void> => {
    const current = credentials.value;
    if (current === undefined || current.certificate === opened) return;
    if (clock.wall() < outdatedAt(opened, current, jitter)) return;
    await replace();
    clearInterval(timer);
  };
  // Programs that have started together must not all switch at the same moment after a new CA has appeared.
  const intervalMs = OUTDATED_CHECK_INTERVAL_MS * (1 - jitter / 3);
  const timer = setInterval(() => void check().catch(() => undefined), intervalMs).unref();
  return () => clearInterval(timer);
}

/**
 * Returns the Unix time in milliseconds at which a connection that has presented `opened` should switch to `current`.
 * `jitter` is from 0 to 1, and keeps programs that share a credential from switching together.
 */
function outdatedAt(opened: string, current: ClusterCredentials, jitter: number): number {
  const before = new X509Certificate(opened);
  const after = new X509Certificate(current.certificate ?? opened);
  // The old CA can be dropped at any moment.
  if (current.authorities.some((ca) => isIssuedBy(after.raw, [ca]) && !isIssuedBy(before.raw, [ca]))) return 0;
  const endsAt = Date.parse(before.validTo);
  if (Date.parse(after.validTo) <= endsAt) return Number.POSITIVE_INFINITY;
  return endsAt - (endsAt - Date.parse(before.validFrom)) * MARGIN_OF_LIFETIME * (1 + jitter);
}
