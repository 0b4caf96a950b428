// Original file: proto/funk/v1/operations.proto

import type { TasksRequest as _funk_v1_TasksRequest, TasksRequest__Output as _funk_v1_TasksRequest__Output } from '../../funk/v1/TasksRequest.ts';

export interface LocalTasksRequest {
  'sets'?: (string)[];
  'kind'?: (string);
  'query'?: (_funk_v1_TasksRequest | null);
}

export interface LocalTasksRequest__Output {
  'sets': (string)[];
  'kind': (string);
  'query': (_funk_v1_TasksRequest__Output | null);
}
