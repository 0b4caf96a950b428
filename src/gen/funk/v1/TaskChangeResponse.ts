// Original file: proto/funk/v1/operations.proto


export interface TaskChangeResponse {
  'changed'?: (boolean);
  'note'?: (string);
  'isStopping'?: (boolean);
  '_isStopping'?: "isStopping";
}

export interface TaskChangeResponse__Output {
  'changed': (boolean);
  'note': (string);
  'isStopping'?: (boolean);
  '_isStopping'?: "isStopping";
}
