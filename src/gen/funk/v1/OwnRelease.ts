// Original file: proto/funk/v1/ownership.proto

import type { OwnedShard as _funk_v1_OwnedShard, OwnedShard__Output as _funk_v1_OwnedShard__Output } from '../../funk/v1/OwnedShard.ts';
import type { Long } from '@grpc/proto-loader';

export interface OwnRelease {
  'shardCount'?: (number);
  'shards'?: (_funk_v1_OwnedShard)[];
  'timeoutMs'?: (number);
  'version'?: (number | string | Long);
}

export interface OwnRelease__Output {
  'shardCount': (number);
  'shards': (_funk_v1_OwnedShard__Output)[];
  'timeoutMs': (number);
  'version': (number);
}
