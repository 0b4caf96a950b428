// Original file: proto/funk/v1/node.proto

import type { Long } from '@grpc/proto-loader';

export interface LocateKeyResponse {
  'shard'?: (number);
  'shardCount'?: (number);
  'owner'?: (string);
  'epoch'?: (number | string | Long);
  'mapVersion'?: (number | string | Long);
}

export interface LocateKeyResponse__Output {
  'shard': (number);
  'shardCount': (number);
  'owner': (string);
  'epoch': (number);
  'mapVersion': (number);
}
