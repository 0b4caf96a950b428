// Original file: proto/funk/v1/operations.proto


export interface TasksRequest {
  'set'?: (string);
  'key'?: (string);
  'limit'?: (number);
  'onlyFailing'?: (boolean);
  'search'?: (string);
  'configJson'?: (string);
  'withCount'?: (boolean);
}

export interface TasksRequest__Output {
  'set': (string);
  'key': (string);
  'limit': (number);
  'onlyFailing': (boolean);
  'search': (string);
  'configJson': (string);
  'withCount': (boolean);
}
