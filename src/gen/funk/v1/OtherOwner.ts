// Original file: proto/funk/v1/ownership.proto

import type { Long } from '@grpc/proto-loader';

export interface OtherOwner {
  'nodeId'?: (string);
  'boot'?: (number | string | Long);
  'epoch'?: (number | string | Long);
}

export interface OtherOwner__Output {
  'nodeId': (string);
  'boot': (number);
  'epoch': (number);
}
