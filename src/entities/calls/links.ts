/** Sends requests to other nodes over one connection each, and passes the requests that arrive to the host. */
import { InFlightMap } from '../../base/in-flight-map.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import type { BaseContext } from '../base-context.ts';
import type { Channel, ChannelListener, EntityNetwork } from '../environment.ts';
import type { Host } from '../hosting/host.ts';
import { BrokenLanes, Job } from '../hosting/job.ts';
import type { Placement } from '../placement.ts';
import {
  type CancelReason,
  controlRequest,
  decodeReply,
  decodeRequest,
  encodeReply,
  encodeRequest,
  isFinal,
  LAST_REPLIES_MS,
  type Reply,
  type Request,
} from './messages.ts';

/** A request that has been sent. */
export interface Attempt {
  /** Removes it from the mailbox, unless its method has started. Only a withdrawn request gets further replies. */
  cancel(reason: CancelReason): void;
  /** Whether the owner is another process, which responds even to a withdrawal. */
  readonly owesReply?: boolean;
}

interface Link {
  readonly address: string;
  readonly channel: Channel;
  readonly waiting: InFlightMap<number, (reply: Reply) => void>;
  /** When the last reply arrived, on the monotonic clock. */
  heardAt: number;
}

/**
 * A connection is checked if a call is given up after this long without any reply. After a partition, TCP can take
 * much longer to retransmit than a new connection takes to open.
 */
const SILENCE_MS = 5_000;
const CHECK_MS = 1_000;

interface LinkContext extends BaseContext {
  readonly network: EntityNetwork;
  readonly placement: Placement;
  readonly host: Host;
}

export class Links {
  readonly #runtime: LinkContext;
  readonly #links: Map<string, Link> = new Map();
  readonly #accepted: Set<Channel> = new Set();
  readonly #ownBrokenLanes: BrokenLanes = new BrokenLanes();
  #lastId = 0;

  constructor(runtime: LinkContext) {
    this.#runtime = runtime;
  }

  /** Passes the replies to `onReply`, possibly before it returns. */
  send(owner: string, request: Request, onReply: (reply: Reply) => void): Attempt {
    const { placement, host, timers } = this.#runtime;
    if (owner === placement.self) {
      const job = new Job(request, this.#runtime, this.#ownBrokenLanes, onReply);
      host.receive(job, false);
      return job;
    }
    const link = this.#linkTo(owner);
    if (typeof link === 'string') {
      onReply({ kind: 'retry', payload: link });
      return { cancel: () => undefined };
    }
    const id = ++this.#lastId;
    link.waiting.set(id, onReply);
    link.channel.send(encodeRequest(id, request));
    const sentAt = timers.now();
    const cancel = (reason: CancelReason): void => {
      if (!link.waiting.has(id)) return;
      if (reason !== 'withdrawn') link.waiting.delete(id);
      link.channel.send(encodeRequest(id, { ...controlRequest('cancel'), method: reason }));
      if (timers.now() - Math.max(sentAt, link.heardAt) >= SILENCE_MS) this.#checkAlive(link);
    };
    return { cancel, owesReply: true };
  }

  /** A connection that carries only long polls is silent too, so it gets a request with an immediate response. */
  #checkAlive(link: Link): void {
    const { timers } = this.#runtime;
    const requestedAt = timers.now();
    link.heardAt = requestedAt;
    link.channel.send(encodeRequest(++this.#lastId, controlRequest('describe')));
    timers.after(CHECK_MS, () => link.heardAt === requestedAt && link.channel.close()).keepAlive(false);
  }

  /** Closes the connections to processes that no longer own shards, because a dead machine does not close them. */
  prune(): void {
    const { map, endpoints } = this.#runtime.placement;
    const owners = new Set<string>(map?.owners.map(({ node }) => node));
    for (const [owner, { address, channel }] of this.#links) {
      const endpoint = endpoints.get(owner);
      if (owners.has(owner) && (endpoint === undefined || formatEndpoint(endpoint) === address)) continue;
      this.#links.delete(owner);
      this.#runtime.timers.after(2 * LAST_REPLIES_MS, () => channel.close()).keepAlive(false);
    }
  }

  accept(channel: Channel): ChannelListener {
    const { host, placement } = this.#runtime;
    const jobs = new InFlightMap<number, Job>();
    const broken = new BrokenLanes();
    const receive = (id: number, request: Request): void => {
      if (request.kind === 'cancel') {
        const reason = request.method === 'withdrawn' || request.method === 'retrying' ? request.method : 'gone';
        jobs.get(id)?.cancel(reason);
        if (reason !== 'withdrawn') jobs.delete(id);
        return;
      }
      const job = new Job(request, this.#runtime, broken, (reply) => {
        if (isFinal(reply)) jobs.delete(id);
        channel.send(encodeReply(id, reply));
      });
      jobs.set(id, job);
      const untrusted = channel.untrusted?.();
      // Only nodes call this port, and one that has just joined is trusted as soon as gossip has brought the news.
      if (untrusted !== undefined) job.reply({ kind: 'retry', payload: untrusted });
      else if (channel.isUnverified?.() !== true) host.receive(job, channel.isLimited === true);
      else job.reply({ kind: 'retry', payload: `node ${placement.self} has had no leader since it started` });
    };
    return {
      onLine: (line) => {
        if (this.#accepted.has(channel)) receive(...decodeRequest(line));
        else if (line === this.#greeting(placement.self)) this.#accepted.add(channel);
        else channel.close();
      },
      onClose: () => {
        this.#accepted.delete(channel);
        for (const job of jobs.values()) job.cancel('gone');
      },
    };
  }

  flushReplies(): void {
    for (const channel of this.#accepted) channel.flush?.();
  }

  /** The first line names the protocol and the receiver, because another program may have taken over the port. */
  #greeting(receiver: string): string {
    const { settings, placement } = this.#runtime;
    return JSON.stringify(['funknode-entities', 1, settings.name, placement.cluster, receiver]);
  }

  /** Returns the connection to an owner, or the reason why there is none. */
  #linkTo(owner: string): Link | string {
    const known = this.#links.get(owner);
    if (known !== undefined) return known;
    const endpoint = this.#runtime.placement.endpoints.get(owner);
    const advice = 'every node that owns shards must call entities(), and the others need --no-shards';
    if (endpoint === undefined) return `its owner ${owner} is down or does not host entities (${advice})`;
    try {
      return this.#connect(owner, endpoint);
    } catch (error) {
      return `cannot reach its owner ${owner} at ${formatEndpoint(endpoint)}: ${errorMessage(error)}`;
    }
  }

  #connect(owner: string, endpoint: Endpoint): Link {
    const address = formatEndpoint(endpoint);
    const waiting: Link['waiting'] = new InFlightMap();
    const channel = this.#runtime.network.connect(endpoint, {
      onLine: (line) => {
        const [id, reply] = decodeReply(line);
        link.heardAt = this.#runtime.timers.now();
        const onReply = waiting.get(id);
        if (isFinal(reply)) waiting.delete(id);
        onReply?.(reply);
      },
      onClose: (reason, wasOpen) => {
        if (this.#links.get(owner)?.waiting === waiting) this.#links.delete(owner);
        const payload = `cannot reach its owner ${owner} at ${address}: ${reason}`;
        for (const onReply of waiting.values()) onReply({ kind: wasOpen ? 'lost' : 'retry', payload });
      },
    });
    channel.send(this.#greeting(owner));
    const link: Link = { address, channel, waiting, heardAt: 0 };
    this.#links.set(owner, link);
    return link;
  }
}
