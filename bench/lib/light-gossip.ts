/**
 * The smallest useful gossip member. It joins with a push/pull, responds to probes over UDP and TCP, and refutes
 * suspicions. It keeps no member list and does not probe, so that a thousand of them fit in one process.
 */
import { connect, createServer, type Server, type Socket } from 'node:net';
import { once } from 'node:events';
import { OUR_VERSIONS } from '../../src/core/swim/config.ts';
import { UdpSocket } from '../../src/io/transport/udp-socket.ts';
import type { Endpoint } from '../../src/model/endpoint.ts';
import { parseIpAddress } from '../../src/wire/memberlist/address.ts';
import { encodeAck, encodeAlive } from '../../src/wire/memberlist/messages.ts';
import { decodePacket } from '../../src/wire/memberlist/packet.ts';
import { encodePushPull, type NodeRecord, StreamDecoder } from '../../src/wire/memberlist/stream.ts';
import { encodeTags } from '../../src/wire/serf/tags.ts';

export class LightGossip {
  readonly #server: Server = createServer((socket) => this.#onStream(socket));
  readonly #streams: Set<Socket> = new Set();
  readonly #at: Endpoint;
  #udp: UdpSocket | undefined;
  #record: NodeRecord;

  constructor(name: string, at: Endpoint, tags: ReadonlyMap<string, string>) {
    this.#at = at;
    const address = parseIpAddress(at.host);
    const meta = encodeTags(tags);
    const versions = Uint8Array.from([...OUR_VERSIONS, 4]);
    this.#record = { name, address, port: at.port, meta, versions, incarnation: 1, state: 'alive' };
  }

  async listen(): Promise<void> {
    this.#udp = await UdpSocket.bind(this.#at, (bytes, from) => this.#onPacket(bytes, from));
    await once(this.#server.listen(this.#at), 'listening');
  }

  /** Announces all `members` to the node at `to` in one push/pull, as a seed that they had joined earlier would. */
  static async introduce(members: readonly LightGossip[], to: Endpoint): Promise<void> {
    const socket = connect(to);
    socket.write(encodePushPull({ join: true, nodes: members.map((one) => one.#record), userState: new Uint8Array() }));
    await once(socket.resume(), 'close');
  }

  async close(): Promise<void> {
    for (const socket of this.#streams) socket.destroy();
    this.#server.close();
    await this.#udp?.[Symbol.asyncDispose]();
  }

  #onPacket(bytes: Uint8Array, from: Endpoint): void {
    for (const message of decodePacket(bytes).messages) {
      if (message.kind === 'ping') this.#udp?.send(from, ackFor(message.sequence));
      else if ((message.kind === 'suspect' || message.kind === 'dead') && message.node === this.#record.name) {
        this.#record = { ...this.#record, incarnation: Math.max(this.#record.incarnation, message.incarnation + 1) };
        this.#udp?.send(from, encodeAlive({ ...this.#record, kind: 'alive', node: this.#record.name }));
      }
    }
  }

  #onStream(socket: Socket): void {
    const decoder = new StreamDecoder();
    this.#streams.add(socket);
    socket.on('close', () => this.#streams.delete(socket));
    // A failed stream is closed, and its peer retries.
    socket.on('error', () => undefined);
    socket.on('data', (bytes: Buffer) => {
      const progress = decoder.push(bytes);
      if (progress.kind !== 'message') return;
      const { message } = progress;
      if (message.kind === 'ping') socket.write(ackFor(message.sequence));
      else socket.end(encodePushPull({ join: false, nodes: [this.#record], userState: new Uint8Array() }));
    });
  }
}

function ackFor(sequence: number): Uint8Array {
  return encodeAck({ kind: 'ack', sequence, payload: undefined });
}
