// Original file: proto/funk/v1/ownership.proto

import type { OtherOwner as _funk_v1_OtherOwner, OtherOwner__Output as _funk_v1_OtherOwner__Output } from '../../funk/v1/OtherOwner.ts';
import type { Long } from '@grpc/proto-loader';

export interface ShardGroup {
  'shardCount'?: (number);
  'shards'?: (number)[];
  'epoch'?: (number | string | Long);
  'states'?: ({[key: number]: Buffer | Uint8Array | string});
  'other'?: (_funk_v1_OtherOwner | null);
  'resumed'?: (boolean);
}

export interface ShardGroup__Output {
  'shardCount': (number);
  'shards': (number)[];
  'epoch': (number);
  'states': ({[key: number]: Buffer});
  'other': (_funk_v1_OtherOwner__Output | null);
  'resumed': (boolean);
}
