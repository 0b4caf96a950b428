/** The details of a node's removal, which are reported to the removed node and to callers that refer to it. */
import type { NodeId } from './ids.ts';
import { shellOperand } from './text/printed-text.ts';

export interface Removal {
  readonly node: NodeId;
  /** The user who removed the node, or an empty string if that is unknown. */
  readonly by: string;
}

export function removedText({ node, by }: Removal): string {
  const who = by === '' ? '' : ` by ${by}`;
  return (
    `node ${node} was removed from the cluster${who}: stop it, or add it back with ` +
    `"funkctl node add ${shellOperand(node)}". Once stopped, it can join as a new node ` +
    'with an empty data directory and, in a secured cluster, a new token'
  );
}
