/** Sends frames to nodes that have no Raft port, over the streams that those nodes have opened (raft.md 12.5). */
import { DecodeError } from '../../base/errors.ts';
import type { NodeProof } from '../../model/security/identity.ts';
import { type MemberId, type NodeId, nodeIdOf } from '../../model/ids.ts';
import { FrameCodec } from '../../wire/peer/frame-codec.ts';
import type { GrpcCall } from '../grpc/grpc-call.ts';
import { hostOf } from './trusted-hosts.ts';

/** Further frames are dropped while a stream has this backlog. */
const UNSENT_BYTES_MAX: number = 1024 * 1024;

export class ReplyStreams {
  readonly #codec: FrameCodec = new FrameCodec();
  readonly #streams: Map<MemberId, { readonly call: GrpcCall; unsentBytes: number }> = new Map();

  /** Registers a stream for the sender of its first frame. Returns a function that removes it. */
  add(call: GrpcCall, firstFrame: Uint8Array, sender: NodeProof | undefined): () => void {
    const member = this.#senderOf(firstFrame);
    // A node must not receive the responses that are meant for another.
    if (member === undefined || (sender?.nodeId ?? nodeIdOf(member)) !== nodeIdOf(member)) return () => undefined;
    const stream = { call, unsentBytes: 0 };
    call.onWritable = () => {
      stream.unsentBytes = 0;
    };
    this.#streams.set(member, stream);
    return () => {
      if (this.#streams.get(member) === stream) this.#streams.delete(member);
    };
  }

  /** Returns the address from which each node has connected. */
  sources(): { readonly node: NodeId; readonly host: string }[] {
    return [...this.#streams].map(([member, { call }]) => ({
      node: nodeIdOf(member),
      host: hostOf(call.peer.address),
    }));
  }

  /** Returns false if the frame was dropped. */
  send(to: MemberId, frame: Uint8Array): boolean {
    const stream = this.#streams.get(to);
    if (stream === undefined || stream.unsentBytes > UNSENT_BYTES_MAX) return false;
    if (stream.call.peer.lostAccess?.() !== undefined) return false;
    if (!stream.call.send(frame)) stream.unsentBytes += frame.length;
    return true;
  }

  #senderOf(frame: Uint8Array): MemberId | undefined {
    try {
      return this.#codec.decode(frame).from;
    } catch (error) {
      if (error instanceof DecodeError) return undefined; // The core reports the malformed frame.
      throw error;
    }
  }
}
