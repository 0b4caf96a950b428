// Original file: proto/funk/v1/node.proto


export interface LocateKeyRequest {
  'text'?: (string);
  'data'?: (Buffer | Uint8Array | string);
  'integer'?: (string);
  'shardCount'?: (number);
  'key'?: "text"|"data"|"integer";
}

export interface LocateKeyRequest__Output {
  'text'?: (string);
  'data'?: (Buffer);
  'integer'?: (string);
  'shardCount': (number);
  'key'?: "text"|"data"|"integer";
}
