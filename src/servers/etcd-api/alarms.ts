/**
 * Lists etcd's alarms. Alarms that a client has raised are part of the replicated state. The node's own NOSPACE alarm
 * is derived from how full the store and the disk are, so it clears automatically.
 */
import type { NodeHandle } from '../../api/node-handle.ts';
import type { Alarm } from '../../model/alarm.ts';
import type { KvStats } from '../../model/kv.ts';
import { KV_REQUEST_BYTES_MAX } from '../../wire/kv/limits.ts';
import { etcdIdOf } from './reply-header.ts';

/**
 * Caps the free-space threshold at this fraction of the quota. This matters for quotas that barely fit one maximum-size
 * request.
 */
const THRESHOLD_FRACTION_MAX = 1 / 2;

export function activeAlarms(handle: NodeHandle): readonly Alarm[] {
  const [{ id, room }, { kv }] = [handle.view(), handle.stats()];
  const { alarms: raised = [] } = kv;
  if (room !== 'full' && !isShortOfSpace(kv)) return raised;
  const own: Alarm = { type: 'NOSPACE', memberId: etcdIdOf(id) };
  return includesAlarm(raised, own) ? raised : [...raised, own];
}

export function includesAlarm(alarms: readonly Alarm[], { type, memberId }: Alarm): boolean {
  return alarms.some((alarm) => alarm.type === type && alarm.memberId === memberId);
}

/**
 * Returns whether the store is too full to accept a maximum-size request. In that state, some requests that add keys or
 * values are rejected, but deletions are still accepted.
 */
function isShortOfSpace({ bytes, chargedBytes = bytes, bytesMax = Number.POSITIVE_INFINITY }: KvStats): boolean {
  return bytesMax - chargedBytes < Math.min(KV_REQUEST_BYTES_MAX, bytesMax * THRESHOLD_FRACTION_MAX);
}
