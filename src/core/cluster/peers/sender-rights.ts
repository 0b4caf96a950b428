/**
 * Which messages a node may send to others, by its certificate: one of a node without a vote neither votes nor leads, and one of a non-member owns no shards,
 * and reads and writes no keys.
 */
import { mayBe, type NodeProof } from '../../../model/identity.ts';
import { nodeIdOf } from '../../../model/ids.ts';
import type { NodeKind } from '../../../model/node-state.ts';
import { isAuthItem } from '../../../wire/kv/batch.ts';
import type { PeerFrame, PeerMessage } from '../../../wire/peer/peer-message.ts';

/** The least that a node must be to send a message. */
const SENDERS: Readonly<Record<PeerMessage['kind'], NodeKind>> = {
  raft: 'voter',
  followEntries: 'voter',
  snapshotChunk: 'voter',
  digestDiffers: 'voter',
  kvAnswers: 'voter',
  kvAnswerPart: 'voter',
  lease: 'non-voter',
  handOver: 'non-voter',
  handOverAck: 'non-voter',
  // What they bring is the log with all keys.
  follow: 'non-voter',
  snapshotAck: 'non-voter',
  digest: 'non-voter',
  kvRequests: 'non-voter',
  // A node can pull only the answers to its own requests.
  kvAnswerPull: 'non-member',
  request: 'non-member',
  response: 'non-member',
};

type KvRequests = Extract<PeerMessage, { kind: 'kvRequests' }>;

/** Whoever may do that may do everything. Nodes that may not do it themselves refuse it (`local-store-access.ts`), or ask a voter as a client. */
function changesUsers({ asks }: KvRequests): boolean {
  return asks.some(({ request }) => request.kind === 'item' && isAuthItem(request.item));
}

/** Every node checks the rights of those who ask it. */
function readsUsers({ asks }: KvRequests): boolean {
  return asks.every(({ request }) => request.kind === 'readAuth');
}

function neededFor(message: PeerMessage): NodeKind {
  // Voters pass on what others have sent them.
  if ('relayFor' in message && message.relayFor !== undefined) return 'voter';
  if (message.kind !== 'kvRequests') return SENDERS[message.kind];
  if (changesUsers(message)) return 'voter';
  return readsUsers(message) ? 'non-member' : SENDERS.kvRequests;
}

/** The reason to drop the frame; undefined if its sender may send it. */
export function wrongSender({ from, message }: PeerFrame, { nodeId, role }: NodeProof): string | undefined {
  if (nodeId !== undefined && nodeIdOf(from) !== nodeId) return "the sender presented another node's certificate";
  return mayBe(role, neededFor(message)) ? undefined : "the sender's certificate is for a less privileged role";
}
