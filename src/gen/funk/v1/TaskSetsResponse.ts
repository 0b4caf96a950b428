// Original file: proto/funk/v1/operations.proto

import type { TaskSetSummary as _funk_v1_TaskSetSummary, TaskSetSummary__Output as _funk_v1_TaskSetSummary__Output } from '../../funk/v1/TaskSetSummary.ts';

export interface TaskSetsResponse {
  'sets'?: (_funk_v1_TaskSetSummary)[];
  'hiddenSets'?: (number);
}

export interface TaskSetsResponse__Output {
  'sets': (_funk_v1_TaskSetSummary__Output)[];
  'hiddenSets': (number);
}
