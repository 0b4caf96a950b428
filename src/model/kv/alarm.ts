/** The alarms that etcd clients can raise. They apply to the whole cluster until they are disarmed. */

export const ALARM_TYPES = ['NOSPACE', 'CORRUPT'] as const;

export interface Alarm {
  /** `NOSPACE` rejects writes that add data, and `CORRUPT` rejects all writes to keys and leases. */
  readonly type: (typeof ALARM_TYPES)[number];
  /** The etcd ID of the member that the alarm names, in decimal. It does not have to be an actual member. */
  readonly memberId: string;
}

export interface AlarmChange {
  readonly alarm: Alarm;
  readonly isRaised: boolean;
}
