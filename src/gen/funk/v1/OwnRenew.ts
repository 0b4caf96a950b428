// Original file: proto/funk/v1/ownership.proto


export interface OwnRenew {
  'sentAtMs'?: (number | string);
  'loadingShards'?: (number);
  'failingShards'?: (number);
  'preparesForResize'?: (boolean);
  'loadingNextShards'?: (number);
}

export interface OwnRenew__Output {
  'sentAtMs': (number);
  'loadingShards': (number);
  'failingShards': (number);
  'preparesForResize': (boolean);
  'loadingNextShards': (number);
}
