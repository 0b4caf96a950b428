// Original file: proto/funk/v1/operations.proto

import type { MethodDefinition } from '@grpc/proto-loader'
import type { EntitiesRequest as _funk_v1_EntitiesRequest, EntitiesRequest__Output as _funk_v1_EntitiesRequest__Output } from '../../funk/v1/EntitiesRequest.ts';
import type { EntitiesResponse as _funk_v1_EntitiesResponse, EntitiesResponse__Output as _funk_v1_EntitiesResponse__Output } from '../../funk/v1/EntitiesResponse.ts';
import type { LocalTasksRequest as _funk_v1_LocalTasksRequest, LocalTasksRequest__Output as _funk_v1_LocalTasksRequest__Output } from '../../funk/v1/LocalTasksRequest.ts';
import type { LocalTasksResponse as _funk_v1_LocalTasksResponse, LocalTasksResponse__Output as _funk_v1_LocalTasksResponse__Output } from '../../funk/v1/LocalTasksResponse.ts';
import type { PauseRequest as _funk_v1_PauseRequest, PauseRequest__Output as _funk_v1_PauseRequest__Output } from '../../funk/v1/PauseRequest.ts';
import type { PauseResponse as _funk_v1_PauseResponse, PauseResponse__Output as _funk_v1_PauseResponse__Output } from '../../funk/v1/PauseResponse.ts';
import type { ReadEventsRequest as _funk_v1_ReadEventsRequest, ReadEventsRequest__Output as _funk_v1_ReadEventsRequest__Output } from '../../funk/v1/ReadEventsRequest.ts';
import type { ReadEventsResponse as _funk_v1_ReadEventsResponse, ReadEventsResponse__Output as _funk_v1_ReadEventsResponse__Output } from '../../funk/v1/ReadEventsResponse.ts';
import type { ReloadRequest as _funk_v1_ReloadRequest, ReloadRequest__Output as _funk_v1_ReloadRequest__Output } from '../../funk/v1/ReloadRequest.ts';
import type { ReloadResponse as _funk_v1_ReloadResponse, ReloadResponse__Output as _funk_v1_ReloadResponse__Output } from '../../funk/v1/ReloadResponse.ts';
import type { ResumeRequest as _funk_v1_ResumeRequest, ResumeRequest__Output as _funk_v1_ResumeRequest__Output } from '../../funk/v1/ResumeRequest.ts';
import type { ResumeResponse as _funk_v1_ResumeResponse, ResumeResponse__Output as _funk_v1_ResumeResponse__Output } from '../../funk/v1/ResumeResponse.ts';
import type { SetTimingRequest as _funk_v1_SetTimingRequest, SetTimingRequest__Output as _funk_v1_SetTimingRequest__Output } from '../../funk/v1/SetTimingRequest.ts';
import type { SetTimingResponse as _funk_v1_SetTimingResponse, SetTimingResponse__Output as _funk_v1_SetTimingResponse__Output } from '../../funk/v1/SetTimingResponse.ts';
import type { TaskChangeResponse as _funk_v1_TaskChangeResponse, TaskChangeResponse__Output as _funk_v1_TaskChangeResponse__Output } from '../../funk/v1/TaskChangeResponse.ts';
import type { TaskSetsResponse as _funk_v1_TaskSetsResponse, TaskSetsResponse__Output as _funk_v1_TaskSetsResponse__Output } from '../../funk/v1/TaskSetsResponse.ts';
import type { TasksRequest as _funk_v1_TasksRequest, TasksRequest__Output as _funk_v1_TasksRequest__Output } from '../../funk/v1/TasksRequest.ts';
import type { TasksResponse as _funk_v1_TasksResponse, TasksResponse__Output as _funk_v1_TasksResponse__Output } from '../../funk/v1/TasksResponse.ts';

export interface OperationsDefinition {
  DeleteEntity: MethodDefinition<_funk_v1_EntitiesRequest, _funk_v1_EntitiesResponse, _funk_v1_EntitiesRequest__Output, _funk_v1_EntitiesResponse__Output>
  DeleteTask: MethodDefinition<_funk_v1_TasksRequest, _funk_v1_TaskChangeResponse, _funk_v1_TasksRequest__Output, _funk_v1_TaskChangeResponse__Output>
  GetEntity: MethodDefinition<_funk_v1_EntitiesRequest, _funk_v1_EntitiesResponse, _funk_v1_EntitiesRequest__Output, _funk_v1_EntitiesResponse__Output>
  GetTask: MethodDefinition<_funk_v1_TasksRequest, _funk_v1_TasksResponse, _funk_v1_TasksRequest__Output, _funk_v1_TasksResponse__Output>
  ListEntities: MethodDefinition<_funk_v1_EntitiesRequest, _funk_v1_EntitiesResponse, _funk_v1_EntitiesRequest__Output, _funk_v1_EntitiesResponse__Output>
  ListFailingAlarms: MethodDefinition<_funk_v1_EntitiesRequest, _funk_v1_EntitiesResponse, _funk_v1_EntitiesRequest__Output, _funk_v1_EntitiesResponse__Output>
  ListTaskSets: MethodDefinition<_funk_v1_TasksRequest, _funk_v1_TaskSetsResponse, _funk_v1_TasksRequest__Output, _funk_v1_TaskSetsResponse__Output>
  ListTasks: MethodDefinition<_funk_v1_TasksRequest, _funk_v1_TasksResponse, _funk_v1_TasksRequest__Output, _funk_v1_TasksResponse__Output>
  Pause: MethodDefinition<_funk_v1_PauseRequest, _funk_v1_PauseResponse, _funk_v1_PauseRequest__Output, _funk_v1_PauseResponse__Output>
  PauseTask: MethodDefinition<_funk_v1_TasksRequest, _funk_v1_TaskChangeResponse, _funk_v1_TasksRequest__Output, _funk_v1_TaskChangeResponse__Output>
  PutTask: MethodDefinition<_funk_v1_TasksRequest, _funk_v1_TaskChangeResponse, _funk_v1_TasksRequest__Output, _funk_v1_TaskChangeResponse__Output>
  ReadEvents: MethodDefinition<_funk_v1_ReadEventsRequest, _funk_v1_ReadEventsResponse, _funk_v1_ReadEventsRequest__Output, _funk_v1_ReadEventsResponse__Output>
  ReadLocalTasks: MethodDefinition<_funk_v1_LocalTasksRequest, _funk_v1_LocalTasksResponse, _funk_v1_LocalTasksRequest__Output, _funk_v1_LocalTasksResponse__Output>
  Reload: MethodDefinition<_funk_v1_ReloadRequest, _funk_v1_ReloadResponse, _funk_v1_ReloadRequest__Output, _funk_v1_ReloadResponse__Output>
  ResetTask: MethodDefinition<_funk_v1_TasksRequest, _funk_v1_TaskChangeResponse, _funk_v1_TasksRequest__Output, _funk_v1_TaskChangeResponse__Output>
  RestartTask: MethodDefinition<_funk_v1_TasksRequest, _funk_v1_TaskChangeResponse, _funk_v1_TasksRequest__Output, _funk_v1_TaskChangeResponse__Output>
  Resume: MethodDefinition<_funk_v1_ResumeRequest, _funk_v1_ResumeResponse, _funk_v1_ResumeRequest__Output, _funk_v1_ResumeResponse__Output>
  ResumeTask: MethodDefinition<_funk_v1_TasksRequest, _funk_v1_TaskChangeResponse, _funk_v1_TasksRequest__Output, _funk_v1_TaskChangeResponse__Output>
  SetTaskState: MethodDefinition<_funk_v1_TasksRequest, _funk_v1_TaskChangeResponse, _funk_v1_TasksRequest__Output, _funk_v1_TaskChangeResponse__Output>
  SetTiming: MethodDefinition<_funk_v1_SetTimingRequest, _funk_v1_SetTimingResponse, _funk_v1_SetTimingRequest__Output, _funk_v1_SetTimingResponse__Output>
  UpdateTask: MethodDefinition<_funk_v1_TasksRequest, _funk_v1_TaskChangeResponse, _funk_v1_TasksRequest__Output, _funk_v1_TaskChangeResponse__Output>
}
