/**
 * Simulates the long-lived links between nodes as io/transport/peer-links.ts creates them. Each pair has one ordered
 * link per direction, which is dropped after half a second without an echo and reconnected at most once a second. Data
 * in flight on a broken link is lost or arrives very late. With a bandwidth limit, frames pass through the production
 * send queue, and urgent ones overtake its backlog.
 */
import { SMALL_FRAME_BYTES_MAX } from '../../../src/io/transport/peer-connection.ts';
import { QUEUED_BYTES_MAX, STALLED_MS } from '../../../src/io/transport/peer-link.ts';
import { SendQueue, type Uplink } from '../../../src/io/transport/send-queue.ts';
import { type Endpoint, formatEndpoint } from '../../../src/model/endpoint.ts';
import type { MemberId } from '../../../src/model/ids.ts';
import type { Chance } from './chance.ts';
import { type Network, type NetworkHost, NOWHERE } from './network.ts';
import { OrderedStream } from './ordered-stream.ts';
import type { SimulatedProcess } from './process.ts';

const SILENT_MS = 500;
const REDIAL_MS = 1_000;
const SWEEP_MS = 250;
const ECHO_MS = 100;
/** Routine frames do not require an echo for this long after the last one. */
const CONFIRM_MS = 15_000;
/** The retry interval of a stalled echo. */
const RETRY_MS = 200;
/** The time after which the kernel gives up on undelivered data. */
const GHOST_MS = 8_000;
/** The fraction of broken links whose last frames are still delivered late. */
const GHOSTS = 0.2;
/** The largest frame that passes through a narrowed link. */
const PACKET_BYTES = 1_300;
const MARK_BYTES = 17;

interface Link {
  readonly peer: MemberId;
  readonly address: string;
  readonly endpoint: Endpoint;
  /** The process at the other end, once connected. */
  remote: SimulatedProcess | undefined;
  readonly way: OrderedStream;
  readonly express: OrderedStream;
  /** The time at which the handshakes are complete. */
  readonly readyAt: number;
  queue?: SendQueue;
  isBroken: boolean;
  hasGhosts: boolean;
  awaitedSince: number | undefined;
  isWatched: boolean;
  echoedAt: number;
  isEchoPending: boolean;
}

export class SimulatedPeerLinks {
  readonly #process: SimulatedProcess;
  readonly #network: Network;
  readonly #host: NetworkHost;
  readonly #chance: Chance;
  readonly #uplink: Uplink = { bulkAt: Number.NEGATIVE_INFINITY };
  readonly #links: Map<MemberId, Link> = new Map();
  readonly #dialled: Map<MemberId, { readonly address: string; readonly at: number }> = new Map();

  constructor(process: SimulatedProcess, network: Network, host: NetworkHost, chance: Chance) {
    this.#process = process;
    this.#network = network;
    this.#host = host;
    this.#chance = chance;
  }

  send(to: MemberId, endpoint: Endpoint, bytes: Uint8Array, isRoutine = false, isUrgent = false): void {
    const link = this.#linkTo(to, endpoint);
    if (link === undefined) return;
    if (!isRoutine || this.#host.now - link.echoedAt >= CONFIRM_MS) {
      link.awaitedSince ??= this.#host.now;
      this.#watch(link);
    }
    const frame = bytes.slice();
    if (this.#network.bandwidth === undefined)
      return link.way.carry(this.#delayOf(link, frame.length), () => this.#deliver(link, frame));
    link.queue ??= this.#createQueue(link);
    if (isUrgent && link.queue.hasBacklog && frame.length <= SMALL_FRAME_BYTES_MAX)
      link.express.carry(this.#delayOf(link, frame.length), () => this.#deliver(link, frame));
    else if (link.queue.waitingBytes <= QUEUED_BYTES_MAX) {
      link.queue.push(frame, this.#host.now);
      this.#host.at(this.#host.now, () => link.queue?.pump(this.#host.now));
    }
  }

  #createQueue(link: Link): SendQueue {
    return new SendQueue(
      {
        write: (frame, from, to) =>
          link.way.carry(this.#delayOf(link, to - from), () => {
            if (to === frame.length) this.#deliver(link, frame);
          }),
        mark: () => link.way.carry(this.#delayOf(link, MARK_BYTES), () => this.#returnMark(link)),
        onBacklog: (change) => {
          this.#watch(link);
          this.#process.receive({ kind: 'peerBacklog', peer: link.peer, change });
        },
      },
      this.#uplink,
    );
  }

  #returnMark(link: Link): void {
    const target = this.#targetOf(link);
    const { machine } = this.#process;
    if (target?.isUp !== true || this.#isNarrowed(target)) return;
    const arrive = (): void => {
      if (link.isBroken || !this.#process.isUp) return;
      if (this.#network.isCut(target.machine, machine, 'peer')) return this.#host.at(this.#host.now + RETRY_MS, arrive);
      this.#process.whenRunning(() => {
        link.awaitedSince &&= this.#host.now;
        link.queue?.onMarkReturned(this.#host.now);
        link.queue?.pump(this.#host.now);
      });
    };
    target.whenRunning(() => {
      const queuedMs = this.#network.bandwidth?.transmit(target.machine, machine, MARK_BYTES, this.#host.now) ?? 0;
      this.#host.at(this.#host.now + queuedMs + this.#network.segmentDelay(), arrive);
    });
  }

  #delayOf(link: Link, bytes: number): number {
    const to = this.#targetOf(link)?.machine ?? NOWHERE;
    const queuedMs = this.#network.bandwidth?.transmit(this.#process.machine, to, bytes, this.#host.now) ?? 0;
    const { detours } = this.#network;
    return queuedMs + this.#network.segmentDelay() + (detours.get(this.#process.machine) ?? detours.get(to) ?? 0);
  }

  #targetOf(link: Link): SimulatedProcess | undefined {
    return link.remote ?? this.#network.listenerAt('peer', link.endpoint);
  }

  #isNarrowed(target: SimulatedProcess): boolean {
    const { narrowed } = this.#network;
    return narrowed.has(target.machine) || narrowed.has(this.#process.machine);
  }

  /** Handles the exit of the remote process, as reported by its kernel. */
  onRemoteGone(remote: SimulatedProcess): void {
    for (const link of this.#links.values()) {
      if (link.remote !== remote || link.isBroken) continue;
      this.#host.at(this.#host.now + this.#network.delay(), () => {
        if (!this.#network.isCut(remote.machine, this.#process.machine, 'peer')) this.#break(link);
      });
    }
  }

  #linkTo(to: MemberId, endpoint: Endpoint): Link | undefined {
    const address = formatEndpoint(endpoint);
    const held = this.#links.get(to);
    if (held !== undefined && held.address === address && !held.isBroken) return held;
    if (held !== undefined) held.isBroken = true;
    held?.queue?.clear();
    this.#links.delete(to);
    const dialled = this.#dialled.get(to);
    if (dialled?.address === address && this.#host.now - dialled.at < REDIAL_MS) return undefined;
    this.#dialled.set(to, { address, at: this.#host.now });
    // The TCP and HTTP/2 handshakes precede the first frame.
    const readyAt = this.#host.now + 4 * this.#network.delay() + this.#chance.between(0.5, 8);
    const ends = { isCut: () => this.#isCut(link), onStuck: () => {}, patienceMs: GHOST_MS };
    const link: Link = {
      peer: to,
      address,
      endpoint,
      remote: undefined,
      way: new OrderedStream(this.#host, ends, readyAt),
      express: new OrderedStream(this.#host, ends, readyAt),
      readyAt,
      isBroken: false,
      hasGhosts: this.#chance.isHit(GHOSTS),
      awaitedSince: undefined,
      isWatched: false,
      echoedAt: Number.NEGATIVE_INFINITY,
      isEchoPending: false,
    };
    this.#links.set(to, link);
    return link;
  }

  #isCut(link: Link): boolean {
    const target = this.#targetOf(link);
    return target !== undefined && this.#network.isCut(this.#process.machine, target.machine, 'peer');
  }

  #deliver(link: Link, frame: Uint8Array): void {
    if (link.isBroken && !(link.hasGhosts && link.remote !== undefined)) return;
    const target = this.#targetOf(link);
    if (target === undefined || !target.isUp) {
      const isSilent = target?.isPoweredOff === true || !this.#process.isUp;
      if (!isSilent) this.#host.at(this.#host.now + this.#network.delay(), () => this.#break(link));
      return;
    }
    link.remote = target;
    // Model the worst case, in which heartbeats after the lost frame still arrive, as they do when each new link
    // carries one.
    if (frame.length > PACKET_BYTES && this.#isNarrowed(target)) return;
    target.receive({ kind: 'peerFrame', bytes: frame }, () => this.#onHeard(link, target));
  }

  /** Sends an echo once the receiver's loop has the frame, at most every 100 ms. */
  #onHeard(link: Link, target: SimulatedProcess): void {
    if (link.isEchoPending) return;
    const since = this.#host.now - link.echoedAt;
    if (since >= ECHO_MS) {
      this.#echo(link, target);
      return;
    }
    link.isEchoPending = true;
    this.#host.at(this.#host.now + this.#chance.between(ECHO_MS, SWEEP_MS), () => {
      link.isEchoPending = false;
      if (target.isUp) this.#echo(link, target);
    });
  }

  #echo(link: Link, target: SimulatedProcess): void {
    link.echoedAt = this.#host.now;
    const arrive = (tries: number): void => {
      if (link.isBroken || !this.#process.isUp) return;
      if (this.#network.isCut(target.machine, this.#process.machine, 'peer')) {
        if (tries < 5) this.#host.at(this.#host.now + RETRY_MS, () => arrive(tries + 1));
        return;
      }
      this.#process.whenRunning(() => {
        link.awaitedSince = undefined;
      });
    };
    this.#host.at(this.#host.now + this.#network.segmentDelay(), () => arrive(0));
  }

  /** Schedules the sweep that detects a silent link. */
  #watch(link: Link): void {
    if (link.isWatched) return;
    link.isWatched = true;
    this.#host.at(this.#host.now + SILENT_MS + this.#chance.between(0, SWEEP_MS), () => {
      link.isWatched = false;
      if (!this.#process.isUp || !isWaiting(link)) return;
      // After a pause, timers run before sockets are read, so the sweep does not see the data waiting there.
      const sweep = (): void => {
        if (!isWaiting(link)) return;
        if (this.#hasTimedOut(link)) this.#break(link);
        else this.#watch(link);
      };
      this.#process.onTimer(sweep);
    });
  }

  /** Without a bandwidth limit, the timeout is always the shortest one, so that links break more often. */
  #hasTimedOut({ queue, awaitedSince, readyAt }: Link): boolean {
    const { now } = this.#host;
    if (queue === undefined) return now - (awaitedSince ?? now) > SILENT_MS;
    const { linkTimeoutMs } = this.#process.cluster;
    if (queue.hasBacklog) return queue.stalledMs(now) > Math.max(STALLED_MS, linkTimeoutMs);
    return now - Math.max(awaitedSince ?? now, readyAt) > linkTimeoutMs;
  }

  #break(link: Link): void {
    if (link.isBroken || !this.#process.isUp) return;
    link.isBroken = true;
    link.queue?.clear();
    this.#process.receive({ kind: 'peerUnreachable', peer: link.peer });
  }
}

function isWaiting({ isBroken, awaitedSince, queue }: Link): boolean {
  return !isBroken && (awaitedSince !== undefined || queue?.hasBacklog === true);
}
