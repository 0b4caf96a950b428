// Original file: proto/funk/v1/operations.proto


export interface SetTimingRequest {
  'leaseMs'?: (number);
  'heartbeatMs'?: (number);
  'electionMs'?: (number);
  'isAdaptive'?: (boolean);
}

export interface SetTimingRequest__Output {
  'leaseMs': (number);
  'heartbeatMs': (number);
  'electionMs': (number);
  'isAdaptive': (boolean);
}
