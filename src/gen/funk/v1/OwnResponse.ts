// Original file: proto/funk/v1/ownership.proto

import type { OwnLease as _funk_v1_OwnLease, OwnLease__Output as _funk_v1_OwnLease__Output } from '../../funk/v1/OwnLease.ts';
import type { OwnLayout as _funk_v1_OwnLayout, OwnLayout__Output as _funk_v1_OwnLayout__Output } from '../../funk/v1/OwnLayout.ts';
import type { OwnAcquire as _funk_v1_OwnAcquire, OwnAcquire__Output as _funk_v1_OwnAcquire__Output } from '../../funk/v1/OwnAcquire.ts';
import type { OwnRelease as _funk_v1_OwnRelease, OwnRelease__Output as _funk_v1_OwnRelease__Output } from '../../funk/v1/OwnRelease.ts';
import type { OwnLose as _funk_v1_OwnLose, OwnLose__Output as _funk_v1_OwnLose__Output } from '../../funk/v1/OwnLose.ts';

export interface OwnResponse {
  'lease'?: (_funk_v1_OwnLease | null);
  'layout'?: (_funk_v1_OwnLayout | null);
  'acquire'?: (_funk_v1_OwnAcquire | null);
  'release'?: (_funk_v1_OwnRelease | null);
  'lose'?: (_funk_v1_OwnLose | null);
  'kind'?: "lease"|"layout"|"acquire"|"release"|"lose";
}

export interface OwnResponse__Output {
  'lease'?: (_funk_v1_OwnLease__Output | null);
  'layout'?: (_funk_v1_OwnLayout__Output | null);
  'acquire'?: (_funk_v1_OwnAcquire__Output | null);
  'release'?: (_funk_v1_OwnRelease__Output | null);
  'lose'?: (_funk_v1_OwnLose__Output | null);
  'kind'?: "lease"|"layout"|"acquire"|"release"|"lose";
}
