// Original file: proto/funk/v1/operations.proto

import type { ClusterTiming as _funk_v1_ClusterTiming, ClusterTiming__Output as _funk_v1_ClusterTiming__Output } from '../../funk/v1/ClusterTiming.ts';

export interface SetTimingResponse {
  'leaderId'?: (string);
  'timing'?: (_funk_v1_ClusterTiming | null);
}

export interface SetTimingResponse__Output {
  'leaderId': (string);
  'timing': (_funk_v1_ClusterTiming__Output | null);
}
