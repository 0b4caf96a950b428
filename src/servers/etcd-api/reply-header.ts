/** What each reply to a client of etcd begins with: who answers, and the revision of the store. */
import { createHash } from 'node:crypto';
import type { ResponseHeader } from '../../gen/etcd-messages.ts';
import type { ClusterId, NodeId, Term } from '../../model/ids.ts';
import type { Revision } from '../../model/kv.ts';
import { encodeMessage } from '../../wire/etcd/message-codec.ts';
import type { MessageWriter } from '../../wire/etcd/message-writer.ts';

/** Who answers, as far as the node knows it. */
export interface Answering {
  readonly id: NodeId;
  readonly clusterId: ClusterId | undefined;
  readonly term: Term;
}

/** The number, in decimal digits, by which clients of etcd know a cluster or a member: 64 bits that follow from our id. Never 0, which means none. */
export function etcdIdOf(id: ClusterId | NodeId): string {
  const number = createHash('sha256').update(id).digest().readBigUInt64BE();
  return (number === 0n ? 1n : number).toString();
}

export class ReplyHeader {
  readonly #memberId: string;
  #answering: Answering;
  #clusterId = '0';
  /** The fields that seldom change, encoded. */
  #ids: Uint8Array = new Uint8Array(0);
  #term: Uint8Array = new Uint8Array(0);

  constructor(answering: Answering) {
    this.#memberId = etcdIdOf(answering.id);
    this.#answering = answering;
    this.#encode();
  }

  /** The node has joined a cluster, or sees another term. */
  update(answering: Answering): void {
    const { clusterId, term } = this.#answering;
    if (answering.clusterId === clusterId && answering.term === term) return;
    this.#answering = answering;
    this.#encode();
  }

  /** As a value, for {@link encodeMessage}. */
  at(revision: Revision): ResponseHeader {
    return { clusterId: this.#clusterId, memberId: this.#memberId, revision, raftTerm: this.#answering.term };
  }

  /** As the first field of a reply. */
  write(out: MessageWriter, revision: Revision): void {
    const before = out.size;
    out.raw(this.#term);
    if (revision !== 0) out.number(3, revision);
    out.raw(this.#ids);
    out.message(1, before);
  }

  #encode(): void {
    const { clusterId, term } = this.#answering;
    this.#clusterId = clusterId === undefined ? '0' : etcdIdOf(clusterId);
    const ids = { clusterId: this.#clusterId, memberId: this.#memberId };
    this.#ids = encodeMessage('etcdserverpb.ResponseHeader', ids);
    this.#term = encodeMessage('etcdserverpb.ResponseHeader', { raftTerm: term });
  }
}
