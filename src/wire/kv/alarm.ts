/** Encodes alarms for the log and for snapshots. */
import type { ByteReader, ByteWriter } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import { ALARM_TYPES, type Alarm } from '../../model/kv/alarm.ts';

/** The number of digits in the largest 64-bit integer. */
const MEMBER_ID_BYTES_MAX = 20;

export function writeAlarm(out: ByteWriter, { type, memberId }: Alarm): void {
  out.u8(ALARM_TYPES.indexOf(type)).text(memberId);
}

/** Throws {@link DecodeError} if the data is malformed. */
export function readAlarm(reader: ByteReader): Alarm {
  const type = ALARM_TYPES[reader.u8()];
  const memberId = reader.text(MEMBER_ID_BYTES_MAX);
  if (type === undefined || !/^\d+$/.test(memberId)) throw new DecodeError('an alarm is malformed');
  return { type, memberId };
}
