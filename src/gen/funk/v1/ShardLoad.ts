// Original file: proto/funk/v1/node.proto


export interface ShardLoad {
  'shard'?: (number);
  'load'?: (number | string);
}

export interface ShardLoad__Output {
  'shard': (number);
  'load': (number);
}
