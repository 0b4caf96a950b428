/** Sends requests to other nodes over one connection each, and passes the requests that arrive to the host. */
import { type Endpoint, formatEndpoint } from '../model/endpoint.ts';
import type { Timers } from '../model/ports/timers.ts';
import type { Channel, ChannelListener, EntityNetwork } from './environment.ts';
import type { Host } from './host.ts';
import { decodeReply, decodeRequest, encodeReply, encodeRequest, type Reply, type Request } from './messages.ts';
import type { Placement } from './placement.ts';

interface Link {
  readonly address: string;
  readonly channel: Channel;
  readonly waiting: Map<number, (reply: Reply) => void>;
  /** When the last reply arrived, on the monotonic clock. */
  heardAt: number;
}

/**
 * A connection is replaced if a call is given up after this long without any reply. After a partition, TCP can take
 * much longer to retransmit than a new connection takes to open.
 */
const SILENCE_MS = 5_000;

export class Links {
  readonly #network: EntityNetwork;
  readonly #host: Host;
  readonly #placement: Placement;
  readonly #name: string;
  readonly #links: Map<string, Link> = new Map();
  readonly #timers: Timers;
  #lastId = 0;

  constructor(network: EntityNetwork, host: Host, placement: Placement, name: string, timers: Timers) {
    this.#timers = timers;
    this.#network = network;
    this.#host = host;
    this.#placement = placement;
    this.#name = name;
  }

  /** Calls `onReply` once, unless the returned function is called first. It may do so before it returns. */
  send(owner: string, request: Request, onReply: (reply: Reply) => void): () => void {
    if (owner === this.#placement.self) {
      let isCanceled = false;
      this.#host.receive(
        request,
        () => isCanceled,
        (reply) => isCanceled || onReply(reply),
      );
      return () => {
        isCanceled = true;
      };
    }
    const link = this.#links.get(owner) ?? this.#connect(owner);
    if (link === undefined) {
      const advice = 'every node that owns shards must call entities(), and the others need --no-shards';
      onReply({ kind: 'retry', payload: `its owner ${owner} is down or does not host entities (${advice})` });
      return () => undefined;
    }
    const id = ++this.#lastId;
    link.waiting.set(id, onReply);
    link.channel.send(encodeRequest(id, request));
    const sentAt = this.#timers.now();
    return () => {
      const isSilent = this.#timers.now() - Math.max(sentAt, link.heardAt) >= SILENCE_MS;
      if (link.waiting.delete(id) && isSilent) link.channel.close();
    };
  }

  /** Closes the connections to processes that no longer own shards, because a dead machine does not close them. */
  prune(): void {
    const { map, endpoints } = this.#placement;
    const owners = new Set<string>(map?.owners.map(({ node }) => node));
    for (const [owner, { address, channel }] of this.#links) {
      const endpoint = endpoints.get(owner);
      if (owners.has(owner) && (endpoint === undefined || formatEndpoint(endpoint) === address)) continue;
      this.#links.delete(owner);
      channel.close();
    }
  }

  accept(channel: Channel): ChannelListener {
    let isGreeted = false;
    let isClosed = false;
    const isCanceled = (): boolean => isClosed;
    return {
      onLine: (line) => {
        if (isGreeted) {
          const [id, request] = decodeRequest(line);
          this.#host.receive(request, isCanceled, (reply) => channel.send(encodeReply(id, reply)));
        } else if (line === this.#greeting(this.#placement.self)) isGreeted = true;
        else channel.close();
      },
      onClose: () => {
        isClosed = true;
      },
    };
  }

  /** The first line names the protocol and the receiver, because another program may have taken over the port. */
  #greeting(receiver: string): string {
    return JSON.stringify(['funknode-entities', 1, this.#name, this.#placement.cluster, receiver]);
  }

  #connect(owner: string): Link | undefined {
    const endpoint: Endpoint | undefined = this.#placement.endpoints.get(owner);
    if (endpoint === undefined) return undefined;
    const address = formatEndpoint(endpoint);
    const waiting: Link['waiting'] = new Map();
    const channel = this.#network.connect(endpoint, {
      onLine: (line) => {
        const [id, reply] = decodeReply(line);
        link.heardAt = this.#timers.now();
        const onReply = waiting.get(id);
        waiting.delete(id);
        onReply?.(reply);
      },
      onClose: (reason, wasOpen) => {
        if (this.#links.get(owner)?.waiting === waiting) this.#links.delete(owner);
        const payload = `cannot reach its owner ${owner} at ${address}: ${reason}`;
        for (const onReply of waiting.values()) onReply({ kind: wasOpen ? 'unknown' : 'retry', payload });
      },
    });
    channel.send(this.#greeting(owner));
    const link: Link = { address, channel, waiting, heardAt: 0 };
    this.#links.set(owner, link);
    return link;
  }
}
