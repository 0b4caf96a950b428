// Original file: proto/funk/v1/ownership.proto

import type { OwnLayout as _funk_v1_OwnLayout, OwnLayout__Output as _funk_v1_OwnLayout__Output } from '../../funk/v1/OwnLayout.ts';

export interface OwnLease {
  'sentAtMs'?: (number | string);
  'durationMs'?: (number);
  'renewAfterMs'?: (number);
  'waitingFor'?: (string);
  'earlyLayout'?: (_funk_v1_OwnLayout | null);
}

export interface OwnLease__Output {
  'sentAtMs': (number);
  'durationMs': (number);
  'renewAfterMs': (number);
  'waitingFor': (string);
  'earlyLayout': (_funk_v1_OwnLayout__Output | null);
}
