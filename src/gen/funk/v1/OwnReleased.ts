// Original file: proto/funk/v1/ownership.proto

import type { OwnedShard as _funk_v1_OwnedShard, OwnedShard__Output as _funk_v1_OwnedShard__Output } from '../../funk/v1/OwnedShard.ts';

export interface OwnReleased {
  'shardCount'?: (number);
  'shards'?: (_funk_v1_OwnedShard)[];
}

export interface OwnReleased__Output {
  'shardCount': (number);
  'shards': (_funk_v1_OwnedShard__Output)[];
}
