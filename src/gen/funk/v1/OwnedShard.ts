// Original file: proto/funk/v1/ownership.proto

import type { OtherOwner as _funk_v1_OtherOwner, OtherOwner__Output as _funk_v1_OtherOwner__Output } from '../../funk/v1/OtherOwner.ts';
import type { Long } from '@grpc/proto-loader';

export interface OwnedShard {
  'shard'?: (number);
  'epoch'?: (number | string | Long);
  'state'?: (Buffer | Uint8Array | string);
  'other'?: (_funk_v1_OtherOwner | null);
  'resumed'?: (boolean);
  '_state'?: "state";
}

export interface OwnedShard__Output {
  'shard': (number);
  'epoch': (number);
  'state'?: (Buffer);
  'other': (_funk_v1_OtherOwner__Output | null);
  'resumed': (boolean);
  '_state'?: "state";
}
