// Original file: proto/funk/v1/operations.proto

import type { TaskInfo as _funk_v1_TaskInfo, TaskInfo__Output as _funk_v1_TaskInfo__Output } from '../../funk/v1/TaskInfo.ts';

export interface LocalTaskPage {
  'isStarted'?: (boolean);
  'rows'?: (_funk_v1_TaskInfo)[];
  'more'?: (boolean);
  'tasks'?: (number);
  'running'?: (number);
  'failing'?: (number);
  'paused'?: (number);
  'digest'?: (number);
  'unfinishedRuns'?: (number);
  '_unfinishedRuns'?: "unfinishedRuns";
}

export interface LocalTaskPage__Output {
  'isStarted': (boolean);
  'rows': (_funk_v1_TaskInfo__Output)[];
  'more': (boolean);
  'tasks': (number);
  'running': (number);
  'failing': (number);
  'paused': (number);
  'digest': (number);
  'unfinishedRuns'?: (number);
  '_unfinishedRuns'?: "unfinishedRuns";
}
