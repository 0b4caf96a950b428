// Original file: proto/funk/v1/node.proto

import type { Long } from '@grpc/proto-loader';

export interface LocateKeyResponse {
  'shard'?: (number);
  'shardCount'?: (number);
  'owner'?: (string);
  'epoch'?: (number | string | Long);
  'mapVersion'?: (number | string | Long);
  'shardHash'?: (string);
  'keyType'?: (string);
  'mayBeStale'?: (boolean);
}

export interface LocateKeyResponse__Output {
  'shard': (number);
  'shardCount': (number);
  'owner': (string);
  'epoch': (number);
  'mapVersion': (number);
  'shardHash': (string);
  'keyType': (string);
  'mayBeStale': (boolean);
}
