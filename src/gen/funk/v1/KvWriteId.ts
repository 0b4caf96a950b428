// Original file: proto/funk/v1/kv.proto

import type { Long } from '@grpc/proto-loader';

export interface KvWriteId {
  'session'?: (number | string | Long);
  'seq'?: (number | string | Long);
}

export interface KvWriteId__Output {
  'session': (number);
  'seq': (number);
}
