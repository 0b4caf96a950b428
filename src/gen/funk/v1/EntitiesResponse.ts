// Original file: proto/funk/v1/operations.proto

import type { SavedEntity as _funk_v1_SavedEntity, SavedEntity__Output as _funk_v1_SavedEntity__Output } from '../../funk/v1/SavedEntity.ts';

export interface EntitiesResponse {
  'entities'?: (_funk_v1_SavedEntity)[];
  'nextKey'?: (string);
}

export interface EntitiesResponse__Output {
  'entities': (_funk_v1_SavedEntity__Output)[];
  'nextKey': (string);
}
