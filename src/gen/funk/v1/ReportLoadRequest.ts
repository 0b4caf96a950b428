// Original file: proto/funk/v1/node.proto

import type { ShardLoad as _funk_v1_ShardLoad, ShardLoad__Output as _funk_v1_ShardLoad__Output } from '../../funk/v1/ShardLoad.ts';

export interface ReportLoadRequest {
  'loads'?: (_funk_v1_ShardLoad)[];
}

export interface ReportLoadRequest__Output {
  'loads': (_funk_v1_ShardLoad__Output)[];
}
