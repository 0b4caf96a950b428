// Original file: proto/funk/v1/operations.proto

import type { Long } from '@grpc/proto-loader';

export interface TaskInfo {
  'key'?: (string);
  'status'?: (string);
  'nodeId'?: (string);
  'shard'?: (number);
  'isFailing'?: (boolean);
  'restarts'?: (number);
  'lastError'?: (string);
  'token'?: (number | string | Long);
  'runningMs'?: (number | string | Long);
  'configJson'?: (string);
  'stateJson'?: (string);
  'configRevision'?: (number | string | Long);
  'stateRevision'?: (number | string | Long);
}

export interface TaskInfo__Output {
  'key': (string);
  'status': (string);
  'nodeId': (string);
  'shard': (number);
  'isFailing': (boolean);
  'restarts': (number);
  'lastError': (string);
  'token': (number);
  'runningMs': (number);
  'configJson': (string);
  'stateJson': (string);
  'configRevision': (number);
  'stateRevision': (number);
}
