// Original file: proto/funk/v1/ownership.proto


export interface OwnRenew {
  'sentAtMs'?: (number | string);
}

export interface OwnRenew__Output {
  'sentAtMs': (number);
}
