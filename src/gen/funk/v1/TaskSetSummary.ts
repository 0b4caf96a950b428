// Original file: proto/funk/v1/operations.proto

import type { MissingProcess as _funk_v1_MissingProcess, MissingProcess__Output as _funk_v1_MissingProcess__Output } from '../../funk/v1/MissingProcess.ts';

export interface TaskSetSummary {
  'name'?: (string);
  'kind'?: (string);
  'processes'?: (number);
  'tasks'?: (number);
  'running'?: (number);
  'failing'?: (number);
  'paused'?: (number);
  'nowhere'?: (number);
  'unknown'?: (number);
  'isPaused'?: (boolean);
  'missing'?: (_funk_v1_MissingProcess)[];
}

export interface TaskSetSummary__Output {
  'name': (string);
  'kind': (string);
  'processes': (number);
  'tasks': (number);
  'running': (number);
  'failing': (number);
  'paused': (number);
  'nowhere': (number);
  'unknown': (number);
  'isPaused': (boolean);
  'missing': (_funk_v1_MissingProcess__Output)[];
}
