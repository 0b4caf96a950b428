// Original file: proto/funk/v1/kv.proto

import type { KvWriteId as _funk_v1_KvWriteId, KvWriteId__Output as _funk_v1_KvWriteId__Output } from '../../funk/v1/KvWriteId.ts';
import type { Long } from '@grpc/proto-loader';

export interface KvMark {
  'session'?: (number | string | Long);
  'seq'?: (number | string | Long);
  'ackedBelow'?: (number | string | Long);
  'after'?: (_funk_v1_KvWriteId)[];
}

export interface KvMark__Output {
  'session': (number);
  'seq': (number);
  'ackedBelow': (number);
  'after': (_funk_v1_KvWriteId__Output)[];
}
