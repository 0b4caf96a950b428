/** The details of a node's removal, which are reported to the removed node and to callers that refer to it. */
import type { NodeId } from '../ids.ts';
import { shellOperand } from '../text/printed-text.ts';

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
    'with an empty data directory and, in a secured cluster, a new token or a certificate with a new key'
  );
}

/** Returns true if an error message contains {@link removedText}. */
export function reportsRemoval(message: string): boolean {
  return message.includes(' was removed from the cluster');
}

/** The maximum number of node IDs in {@link sharedCertificateText}. */
const SHARERS_MAX = 5;

const KEY_PREFIX = 'key.';

/** Returns the digest of a key that `funkctl node rm` was given in place of a node ID. */
export function namedKey(operand: string): string | undefined {
  return operand.startsWith(KEY_PREFIX) ? operand.slice(KEY_PREFIX.length) : undefined;
}

/** The command names the key, because the node's ID may belong to its replacement by the time it runs. */
export function revokeKeyCommand(key: string): string {
  return `"funkctl node rm ${shellOperand(KEY_PREFIX + key)}"`;
}

/** The cluster cannot tell a node's own key from the key of a pool that currently has no other members. */
export function poolKeyAdvice(node: string): string {
  return (
    'if other nodes will start with this key, as in a pool of workers, give them a new key, or stop ' +
    `${node} and run "funkctl node add ${shellOperand(node)}"`
  );
}

/** `key` is empty if the node has not announced it. */
export function sharedCertificateText(node: string, key: string, sharers: readonly string[]): string {
  const more = sharers.length > SHARERS_MAX ? ` and ${sharers.length - SHARERS_MAX} more` : '';
  return (
    `the removed node ${node} shares its certificate with ${sharers.slice(0, SHARERS_MAX).join(', ')}${more}, so it ` +
    `keeps its access: give them a certificate with a new key${key && `, and then run ${revokeKeyCommand(key)}`}`
  );
}
