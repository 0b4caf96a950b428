/** Reads this node's own copy of the store, without waiting for the leader. */
import type { ReadRange } from '../../api/recipe-survey.ts';
import type { StoreAccess } from '../../api/store-access.ts';

export class StoreUnavailableError extends Error {}

export function readLocalStore(store: Pick<StoreAccess, 'submit'>): ReadRange {
  return (query) =>
    new Promise((resolve, reject) => {
      const operation = { kind: 'range', ...query } as const;
      store.submit({ kind: 'store', operation, consistency: 'stale', mayRegress: true }, (response) => {
        if (response.kind === 'done' && response.result.kind === 'range') resolve(response.result);
        else reject(new StoreUnavailableError());
      });
    });
}
