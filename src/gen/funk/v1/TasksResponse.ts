// Original file: proto/funk/v1/operations.proto

import type { TaskInfo as _funk_v1_TaskInfo, TaskInfo__Output as _funk_v1_TaskInfo__Output } from '../../funk/v1/TaskInfo.ts';
import type { MissingProcess as _funk_v1_MissingProcess, MissingProcess__Output as _funk_v1_MissingProcess__Output } from '../../funk/v1/MissingProcess.ts';

export interface TasksResponse {
  'tasks'?: (_funk_v1_TaskInfo)[];
  'nextKey'?: (string);
  'missing'?: (_funk_v1_MissingProcess)[];
  'count'?: (number);
  '_count'?: "count";
}

export interface TasksResponse__Output {
  'tasks': (_funk_v1_TaskInfo__Output)[];
  'nextKey': (string);
  'missing': (_funk_v1_MissingProcess__Output)[];
  'count'?: (number);
  '_count'?: "count";
}
