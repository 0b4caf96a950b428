// Original file: proto/funk/v1/node.proto


export interface BackupRequest {
  'stale'?: (boolean);
}

export interface BackupRequest__Output {
  'stale': (boolean);
}
