// Original file: proto/funk/v1/operations.proto

import type { ClusterEvent as _funk_v1_ClusterEvent, ClusterEvent__Output as _funk_v1_ClusterEvent__Output } from '../../funk/v1/ClusterEvent.ts';
import type { Long } from '@grpc/proto-loader';

export interface ReadEventsResponse {
  'nodeId'?: (string);
  'nowMs'?: (number | string | Long);
  'events'?: (_funk_v1_ClusterEvent)[];
  'more'?: (boolean);
}

export interface ReadEventsResponse__Output {
  'nodeId': (string);
  'nowMs': (number);
  'events': (_funk_v1_ClusterEvent__Output)[];
  'more': (boolean);
}
