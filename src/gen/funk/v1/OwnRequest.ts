// Original file: proto/funk/v1/ownership.proto

import type { OwnRenew as _funk_v1_OwnRenew, OwnRenew__Output as _funk_v1_OwnRenew__Output } from '../../funk/v1/OwnRenew.ts';
import type { OwnReleased as _funk_v1_OwnReleased, OwnReleased__Output as _funk_v1_OwnReleased__Output } from '../../funk/v1/OwnReleased.ts';
import type { OwnLeave as _funk_v1_OwnLeave, OwnLeave__Output as _funk_v1_OwnLeave__Output } from '../../funk/v1/OwnLeave.ts';
import type { OwnLoad as _funk_v1_OwnLoad, OwnLoad__Output as _funk_v1_OwnLoad__Output } from '../../funk/v1/OwnLoad.ts';

export interface OwnRequest {
  'renew'?: (_funk_v1_OwnRenew | null);
  'released'?: (_funk_v1_OwnReleased | null);
  'leave'?: (_funk_v1_OwnLeave | null);
  'load'?: (_funk_v1_OwnLoad | null);
  'kind'?: "renew"|"released"|"leave"|"load";
}

export interface OwnRequest__Output {
  'renew'?: (_funk_v1_OwnRenew__Output | null);
  'released'?: (_funk_v1_OwnReleased__Output | null);
  'leave'?: (_funk_v1_OwnLeave__Output | null);
  'load'?: (_funk_v1_OwnLoad__Output | null);
  'kind'?: "renew"|"released"|"leave"|"load";
}
