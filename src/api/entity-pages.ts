/** Operators' requests for entities. A list is read page by page, because one response has a limited size. */
import { ENTITY_LIST_MAX, type EntityPage, type EntityRecord } from '../model/workloads/entity-requests.ts';
import { RefusedError } from './handle-errors.ts';

/** Resolves with the first `limit` records after `after`. */
export async function readEntityPages(
  readPage: (after: string, limit: number) => Promise<EntityPage>,
  { after = '', limit = Number.POSITIVE_INFINITY }: { readonly after?: string; readonly limit?: number | undefined },
): Promise<EntityRecord[]> {
  const all: EntityRecord[] = [];
  for (let from = after; ;) {
    const wanted = Math.min(ENTITY_LIST_MAX, limit - all.length);
    const { records, next } = await readPage(from, wanted);
    all.push(...records);
    if (records.length < wanted || all.length >= limit) return all;
    if (!next)
      throw new RefusedError(
        `the list has at least ${all.length} entries, and a node's version cannot return the rest: upgrade every node`,
      );
    from = next;
  }
}

/** A list that is ordered by key continues after its last key, which works with a node of any version. */
export function pageByKey(records: readonly EntityRecord[]): EntityPage {
  return { records, next: records.at(-1)?.key };
}
