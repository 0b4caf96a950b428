// Original file: proto/funk/v1/ownership.proto

import type { ShardGroup as _funk_v1_ShardGroup, ShardGroup__Output as _funk_v1_ShardGroup__Output } from '../../funk/v1/ShardGroup.ts';

export interface OwnReleased {
  'groups'?: (_funk_v1_ShardGroup)[];
}

export interface OwnReleased__Output {
  'groups': (_funk_v1_ShardGroup__Output)[];
}
