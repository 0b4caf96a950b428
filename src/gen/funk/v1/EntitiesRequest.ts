// Original file: proto/funk/v1/operations.proto


export interface EntitiesRequest {
  'service'?: (string);
  'className'?: (string);
  'key'?: (string);
  'limit'?: (number);
}

export interface EntitiesRequest__Output {
  'service': (string);
  'className': (string);
  'key': (string);
  'limit': (number);
}
