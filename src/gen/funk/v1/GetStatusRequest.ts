// Original file: proto/funk/v1/node.proto


export interface GetStatusRequest {
  'probe'?: (boolean);
  'nodeId'?: (string);
}

export interface GetStatusRequest__Output {
  'probe': (boolean);
  'nodeId': (string);
}
