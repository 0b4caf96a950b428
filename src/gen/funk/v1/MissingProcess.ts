// Original file: proto/funk/v1/operations.proto


export interface MissingProcess {
  'nodeId'?: (string);
  'reason'?: (string);
}

export interface MissingProcess__Output {
  'nodeId': (string);
  'reason': (string);
}
