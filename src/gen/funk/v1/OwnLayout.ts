// Original file: proto/funk/v1/ownership.proto


export interface OwnLayout {
  'shardCount'?: (number);
  'nextShardCount'?: (number);
  'shardHash'?: (string);
}

export interface OwnLayout__Output {
  'shardCount': (number);
  'nextShardCount': (number);
  'shardHash': (string);
}
