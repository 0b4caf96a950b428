// Original file: proto/funk/v1/ownership.proto


export interface OwnLease {
  'sentAtMs'?: (number | string);
  'durationMs'?: (number);
  'renewAfterMs'?: (number);
  'waitingFor'?: (string);
}

export interface OwnLease__Output {
  'sentAtMs': (number);
  'durationMs': (number);
  'renewAfterMs': (number);
  'waitingFor': (string);
}
