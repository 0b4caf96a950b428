// Original file: proto/funk/v1/ownership.proto

import type { ShardGroup as _funk_v1_ShardGroup, ShardGroup__Output as _funk_v1_ShardGroup__Output } from '../../funk/v1/ShardGroup.ts';
import type { Long } from '@grpc/proto-loader';

export interface OwnRelease {
  'groups'?: (_funk_v1_ShardGroup)[];
  'timeoutMs'?: (number);
  'version'?: (number | string | Long);
}

export interface OwnRelease__Output {
  'groups': (_funk_v1_ShardGroup__Output)[];
  'timeoutMs': (number);
  'version': (number);
}
