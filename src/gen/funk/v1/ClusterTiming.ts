// Original file: proto/funk/v1/node.proto

import type { Long } from '@grpc/proto-loader';

export interface ClusterTiming {
  'leaseMs'?: (number);
  'heartbeatMs'?: (number);
  'electionMs'?: (number);
  'clockDrift'?: (number | string);
  'isAdaptive'?: (boolean);
  'cause'?: (string);
  'changedMs'?: (number | string | Long);
}

export interface ClusterTiming__Output {
  'leaseMs': (number);
  'heartbeatMs': (number);
  'electionMs': (number);
  'clockDrift': (number);
  'isAdaptive': (boolean);
  'cause': (string);
  'changedMs': (number);
}
