/** Formats the state of a member for tables and for `funkctl watch`. */
import type { ClusterMember } from '../../src/client.ts';

/** Formats a drained member as `alive,drained`, which fits in one column and still matches a search for `alive`. */
export function memberState({ serfState, isDrained }: Pick<ClusterMember, 'serfState' | 'isDrained'>): string {
  return isDrained ? `${serfState},drained` : serfState;
}
