/** Fuzzes the peer port with variations of the frames that a simulated cluster sends. */
import type { ClusterId, MemberId, Term } from '../../../src/model/ids.ts';
import { encodePeerBatch } from '../../../src/wire/peer/peer-batch.ts';
import { decodePeerFrame, encodePeerFrame, type PeerMessage } from '../../../src/wire/peer/peer-message.ts';
import { encodeRaftMessage } from '../../../src/wire/raft/rpc.ts';
import type { AwkwardValues } from '../awkward-values.ts';
import { harvestCluster } from '../harvest.ts';
import { callGrpc, grpcMessage } from './management.ts';
import { PORTS, type Target } from './target.ts';
import type { RaftMessage } from '../../../src/core/raft/messages.ts';
import { kindOf, PeerLies } from './peer-lies.ts';

const FRAMES_PER_ROUND = 60;
const CALL_MS = 60;

export class PeerFuzzer {
  readonly #samples: Map<string, PeerMessage[]> = new Map();
  readonly #lies: PeerLies = new PeerLies(encodeWithoutLeading);

  constructor() {
    const { frames, raft, leases } = harvestCluster();
    const messages: PeerMessage[] = [
      ...frames.map((frame) => decodePeerFrame(frame).message),
      ...raft.map((bytes) => ({ kind: 'raft', bytes }) as const),
      ...leases.map((bytes) => ({ kind: 'lease', bytes, relayFor: undefined }) as const),
      ...(['retire', 'describe', 'hasAbandoned', 'claim', 'shardHold'] as const).map(
        (subject) => ({ kind: 'request', id: 1, subject }) as const,
      ),
    ];
    for (const message of messages) {
      const kind = kindOf(message);
      this.#samples.set(kind, [...(this.#samples.get(kind) ?? []), message]);
    }
  }

  async run(target: Target, values: AwkwardValues, rounds: number): Promise<void> {
    using client = await target.client(target.leader);
    const [{ status }, { members }] = await Promise.all([client.status(), client.members()]);
    const clusterId = status.clusterId as ClusterId;
    const idOf = (id: string): MemberId => members.find(({ name }) => name === id)?.memberId as MemberId;
    const senders = ['f1', '__proto__'].map((name) => `${name}@0011223344556677` as MemberId);
    const words = [...senders, ...target.nodes.flatMap(({ id }) => [id, idOf(id)]), clusterId];
    for (let round = 0; round < rounds; round++) {
      const node = values.pick(target.nodes);
      const frames = Array.from({ length: FRAMES_PER_ROUND }, () => {
        const how = { rate: values.pick([0.05, 0.2, 0.5]), words, lengthMax: 1_025 };
        const envelope = {
          clusterId: values.chance(0.95) ? clusterId : undefined,
          from: values.pick(senders),
          to: idOf(node.id),
        };
        const sample = values.pick(values.pick([...this.#samples.values()]));
        return this.#lies.about(values, sample, how, (message) => encodePeerFrame({ ...envelope, message }));
      });
      const session = target.session({ host: node.host, port: PORTS.peer }, values.pick(['root', 'anonymous']));
      const headers = values.chance(0.2) ? values.headers() : [];
      await callGrpc(
        session,
        { name: 'funk.v1.Peer/Exchange', body: grpcMessage(encodePeerBatch(frames)), headers },
        CALL_MS,
      );
      session.destroy();
    }
  }
}

/**
 * Encodes a message, using term 0 if it would come from a leader. Raft trusts the leader, so a node is expected to stop
 * when its leader contradicts its log. `lying-peers.test.ts` covers such messages.
 */
function encodeWithoutLeading(message: RaftMessage): Uint8Array {
  const isOfLeader = message.kind === 'heartbeat' || message.kind === 'appendReq';
  return encodeRaftMessage(isOfLeader ? { ...message, term: 0 as Term } : message);
}
