// Original file: proto/funk/v1/operations.proto

import type { Long } from '@grpc/proto-loader';

export interface SavedEntity {
  'className'?: (string);
  'key'?: (string);
  'owner'?: (string);
  'stateBytes'?: (number);
  'stateJson'?: (string);
  'alarmAtMs'?: (number | string | Long);
  'alarmFailures'?: (number);
  'alarmError'?: (string);
}

export interface SavedEntity__Output {
  'className': (string);
  'key': (string);
  'owner': (string);
  'stateBytes': (number);
  'stateJson': (string);
  'alarmAtMs': (number);
  'alarmFailures': (number);
  'alarmError': (string);
}
