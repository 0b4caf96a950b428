// Original file: proto/funk/v1/ownership.proto

import type { MethodDefinition } from '@grpc/proto-loader'
import type { OwnRequest as _funk_v1_OwnRequest, OwnRequest__Output as _funk_v1_OwnRequest__Output } from '../../funk/v1/OwnRequest.ts';
import type { OwnResponse as _funk_v1_OwnResponse, OwnResponse__Output as _funk_v1_OwnResponse__Output } from '../../funk/v1/OwnResponse.ts';

export interface OwnershipDefinition {
  Own: MethodDefinition<_funk_v1_OwnRequest, _funk_v1_OwnResponse, _funk_v1_OwnRequest__Output, _funk_v1_OwnResponse__Output>
}
