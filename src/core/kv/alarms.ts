/** Stores the alarms that etcd clients have raised. The leader enforces them before a write enters the log. */
import type { ByteReader, ByteWriter } from '../../base/bytes.ts';
import type { Alarm, AlarmChange } from '../../model/kv/alarm.ts';
import { readAlarm, writeAlarm } from '../../wire/kv/alarm.ts';
import { readList } from '../../wire/kv/auth-view.ts';

/** The first byte of a store image that contains alarms. They come first, followed by the rest of the image. */
const IMAGE_WITH_ALARMS = 17;
const ALARMS_MAX = 64;

/** Returns the alarms after a change, or an error message if the change is rejected. */
export function changeAlarms(alarms: readonly Alarm[], { alarm, isRaised }: AlarmChange): readonly Alarm[] | string {
  const others = alarms.filter(({ type, memberId }) => type !== alarm.type || memberId !== alarm.memberId);
  if (!isRaised) return others;
  return others.length < ALARMS_MAX ? [...others, alarm] : `etcdserver: too many alarms: the limit is ${ALARMS_MAX}`;
}

/** Writes nothing if there are no alarms, so that all versions compute the same digest. */
export function writeAlarmsPart(out: ByteWriter, alarms: readonly Alarm[]): void {
  if (alarms.length === 0) return;
  out.u8(IMAGE_WITH_ALARMS).varint(alarms.length);
  for (const alarm of alarms) writeAlarm(out, alarm);
}

/** Reads the alarms at the start of an image, if there are any. Throws `DecodeError` if they are malformed. */
export function readAlarmsPart(reader: ByteReader): readonly Alarm[] {
  if (reader.peek() !== IMAGE_WITH_ALARMS) return [];
  reader.u8();
  return readList(reader, () => readAlarm(reader));
}
