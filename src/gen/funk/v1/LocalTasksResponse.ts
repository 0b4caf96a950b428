// Original file: proto/funk/v1/operations.proto

import type { LocalTaskPage as _funk_v1_LocalTaskPage, LocalTaskPage__Output as _funk_v1_LocalTaskPage__Output } from '../../funk/v1/LocalTaskPage.ts';

export interface LocalTasksResponse {
  'pages'?: (_funk_v1_LocalTaskPage)[];
}

export interface LocalTasksResponse__Output {
  'pages': (_funk_v1_LocalTaskPage__Output)[];
}
