// Original file: proto/funk/v1/operations.proto

import type { Long } from '@grpc/proto-loader';

export interface TasksRequest {
  'set'?: (string);
  'key'?: (string);
  'limit'?: (number);
  'onlyFailing'?: (boolean);
  'search'?: (string);
  'configJson'?: (string);
  'withCount'?: (boolean);
  'stateJson'?: (string);
  'revision'?: (number | string | Long);
  '_revision'?: "revision";
}

export interface TasksRequest__Output {
  'set': (string);
  'key': (string);
  'limit': (number);
  'onlyFailing': (boolean);
  'search': (string);
  'configJson': (string);
  'withCount': (boolean);
  'stateJson': (string);
  'revision'?: (number);
  '_revision'?: "revision";
}
