/**
 * Lists etcd's alarms. Alarms that a client has raised are part of the replicated state. The node's own NOSPACE alarm
 * is derived from how full the store and the disk are, so it clears automatically.
 */
import type { NodeHandle } from '../../api/node-handle.ts';
import type { Alarm } from '../../model/kv/alarm.ts';
import { isShortOfSpace } from '../../model/health/store-problem.ts';
import { etcdIdOf } from './reply-header.ts';

export function activeAlarms(handle: NodeHandle): readonly Alarm[] {
  const { id, room } = handle.view();
  const { kv } = handle.stats();
  const { alarms: raised = [] } = kv;
  if (room !== 'full' && !isShortOfSpace(kv)) return raised;
  const own: Alarm = { type: 'NOSPACE', memberId: etcdIdOf(id) };
  return includesAlarm(raised, own) ? raised : [...raised, own];
}

export function includesAlarm(alarms: readonly Alarm[], { type, memberId }: Alarm): boolean {
  return alarms.some((alarm) => alarm.type === type && alarm.memberId === memberId);
}
