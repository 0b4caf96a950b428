/** The header of every reply to an etcd client, which identifies the responding node and the store's revision. */
import { hash } from 'node:crypto';
import type { ResponseHeader } from '../../gen/etcd-messages.ts';
import type { ClusterId, NodeId, Term } from '../../model/ids.ts';
import type { Revision } from '../../model/kv/kv.ts';
import { encodeMessage } from '../../wire/etcd/message-codec.ts';
import type { MessageWriter } from '../../wire/etcd/message-writer.ts';

/** The responding node's ID, along with its current cluster ID and term. */
export interface Responder {
  readonly id: NodeId;
  readonly clusterId: ClusterId | undefined;
  readonly term: Term;
}

/**
 * Returns the decimal ID that identifies a cluster or member to etcd clients. It is a 64-bit hash of the funknode ID.
 * It is never 0, because etcd uses 0 to mean "none".
 */
export function etcdIdOf(id: ClusterId | NodeId): string {
  const number = hash('sha256', id, 'buffer').readBigUInt64BE();
  return (number === 0n ? 1n : number).toString();
}

export class ReplyHeader {
  readonly #memberId: string;
  readonly #hasStopped: () => boolean;
  #responder: Responder;
  #clusterId = '0';
  /** The encoded form of the fields that rarely change. */
  #ids: Uint8Array = new Uint8Array(0);
  #term: Uint8Array = new Uint8Array(0);
  readonly #idsWithoutCluster: Uint8Array;

  /** While `hasStopped` returns true, the header has no cluster ID (model/cluster/stopped-cluster.ts). */
  constructor(responder: Responder, hasStopped: () => boolean = () => false) {
    this.#memberId = etcdIdOf(responder.id);
    this.#hasStopped = hasStopped;
    this.#idsWithoutCluster = encodeMessage('etcdserverpb.ResponseHeader', { memberId: this.#memberId });
    this.#responder = responder;
    this.#encode();
  }

  /** Updates the header after the node has joined a cluster or the term has changed. */
  update(responder: Responder): void {
    const { clusterId, term } = this.#responder;
    if (responder.clusterId === clusterId && responder.term === term) return;
    this.#responder = responder;
    this.#encode();
  }

  /** Returns the header as an object for {@link encodeMessage}. */
  at(revision: Revision): ResponseHeader {
    const clusterId = this.#hasStopped() ? '0' : this.#clusterId;
    return { clusterId, memberId: this.#memberId, revision, raftTerm: this.#responder.term };
  }

  /** Writes the header as the first field of a reply. */
  write(out: MessageWriter, revision: Revision): void {
    const before = out.size;
    out.raw(this.#term);
    if (revision !== 0) out.number(3, revision);
    out.raw(this.#hasStopped() ? this.#idsWithoutCluster : this.#ids);
    out.message(1, before);
  }

  #encode(): void {
    const { clusterId, term } = this.#responder;
    this.#clusterId = clusterId === undefined ? '0' : etcdIdOf(clusterId);
    const ids = { clusterId: this.#clusterId, memberId: this.#memberId };
    this.#ids = encodeMessage('etcdserverpb.ResponseHeader', ids);
    this.#term = encodeMessage('etcdserverpb.ResponseHeader', { raftTerm: term });
  }
}
