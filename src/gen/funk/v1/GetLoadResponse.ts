// Original file: proto/funk/v1/node.proto


export interface _funk_v1_GetLoadResponse_Rate {
  'nodeId'?: (string);
  'shard'?: (number);
  'load'?: (number | string);
}

export interface _funk_v1_GetLoadResponse_Rate__Output {
  'nodeId': (string);
  'shard': (number);
  'load': (number);
}

export interface GetLoadResponse {
  'leaderId'?: (string);
  'state'?: (string);
  'nodes'?: (_funk_v1_GetLoadResponse_Rate)[];
  'hottest'?: (_funk_v1_GetLoadResponse_Rate)[];
}

export interface GetLoadResponse__Output {
  'leaderId': (string);
  'state': (string);
  'nodes': (_funk_v1_GetLoadResponse_Rate__Output)[];
  'hottest': (_funk_v1_GetLoadResponse_Rate__Output)[];
}
