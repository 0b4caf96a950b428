/**
 * Determines which messages a node may send, based on the role in its certificate. A non-voter cannot vote or lead. A
 * non-member also cannot own shards, or read or write keys.
 */
import { allowsRole, type NodeProof } from '../../../model/security/identity.ts';
import { nodeIdOf } from '../../../model/ids.ts';
import type { NodeKind } from '../../../model/node/node-state.ts';
import { isAuthItem } from '../../../wire/kv/batch.ts';
import type { PeerFrame, PeerMessage } from '../../../wire/peer/peer-message.ts';

/** The minimum role required to send each kind of message. */
const SENDERS: Readonly<Record<PeerMessage['kind'], NodeKind>> = {
  raft: 'voter',
  followEntries: 'voter',
  snapshotChunk: 'voter',
  digestDiffers: 'voter',
  kvResponses: 'voter',
  kvResponsePart: 'voter',
  lease: 'non-voter',
  handOver: 'non-voter',
  handOverAck: 'non-voter',
  load: 'non-voter',
  // These messages give access to the log, which contains all keys.
  follow: 'non-voter',
  snapshotAck: 'non-voter',
  digest: 'non-voter',
  kvRequests: 'non-voter',
  // A node can pull only the responses to its own requests.
  kvResponsePull: 'non-member',
  request: 'non-member',
  response: 'non-member',
};

type KvRequests = Extract<PeerMessage, { kind: 'kvRequests' }>;

/**
 * Returns true if any of the requests changes users. That permission implies every other permission, so nodes that lack
 * it either reject such requests (`local-store-access.ts`) or send them to a voter as an ordinary client.
 */
function changesUsers({ requests }: KvRequests): boolean {
  return requests.some(({ request }) => request.kind === 'item' && isAuthItem(request.item));
}

/** Every node needs to read users in order to check its callers' permissions. */
function readsUsers({ requests }: KvRequests): boolean {
  return requests.length > 0 && requests.every(({ request }) => request.kind === 'readAuth');
}

function requiredRole(message: PeerMessage): NodeKind {
  // Only voters relay messages for other nodes.
  if ('relayFor' in message && message.relayFor !== undefined) return 'voter';
  if (message.kind !== 'kvRequests') return SENDERS[message.kind];
  if (changesUsers(message)) return 'voter';
  return readsUsers(message) ? 'non-member' : SENDERS.kvRequests;
}

/** Returns the reason to drop the frame, or undefined if its sender is allowed to send it. */
export function checkSenderPermission({ from, message }: PeerFrame, { nodeId, role }: NodeProof): string | undefined {
  if (nodeId !== undefined && nodeIdOf(from) !== nodeId) return "the sender presented another node's certificate";
  return allowsRole(role, requiredRole(message)) ? undefined : "the sender's certificate is for a less privileged role";
}
