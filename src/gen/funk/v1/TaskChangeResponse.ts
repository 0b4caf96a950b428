// Original file: proto/funk/v1/operations.proto


export interface TaskChangeResponse {
  'changed'?: (boolean);
  'note'?: (string);
}

export interface TaskChangeResponse__Output {
  'changed': (boolean);
  'note': (string);
}
