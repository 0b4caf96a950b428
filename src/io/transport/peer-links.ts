/**
 * Manages the connections between nodes. They are long-lived gRPC streams, because opening a call
 * costs more than sending a thousand messages on it. The streams carry frames, whose format is defined in wire/peer.
 * Frames may be lost, because a link drops them when it is broken or its queue is full.
 */
import { BytePool } from '../../base/byte-pool.ts';
import { plainBytes } from '../../base/bytes.ts';
import { formatEndpoint, type Endpoint, NO_RAFT_ENDPOINT } from '../../model/endpoint.ts';
import type { NodeProof } from '../../model/security/identity.ts';
import { type MemberId, type NodeId, nodeIdOf } from '../../model/ids.ts';
import type { PeerStats } from '../../model/node/node-stats.ts';
import type { BacklogChange } from '../../model/cluster/link-backlog.ts';
import { isUnconfirmedBatch, splitPeerBatch } from '../../wire/peer/peer-batch.ts';
import { PEER_FRAME_BYTES_MAX } from '../../wire/peer/peer-message.ts';
import type { GrpcCall, GrpcMethod } from '../grpc/grpc-call.ts';
import { GrpcServer } from '../grpc/grpc-server.ts';
import { STATUS } from '../grpc/status.ts';
import { SecureConnect } from '../tls/secure-connect.ts';
import { nodeProof, peerOf } from '../tls/secure-names.ts';
import type { TlsIdentity } from '../tls/tls-identity.ts';
import { ExitWatch } from './exit-watch.ts';
import { GOSSIP_ADDRESS_PATH } from './gossip-address.ts';
import type { Socket } from 'node:net';
import { exemptFromThrottle } from '../pacing/read-throttle.ts';
import { TcpListener } from './tcp-listener.ts';
import { type Dialer, ECHO_VALUE, EXCHANGE_PATH } from './peer-connection.ts';
import { PeerLink, REDIAL_MS, UNUSED_MS } from './peer-link.ts';
import { ReplyStreams } from './reply-streams.ts';
import type { Uplink } from './send-queue.ts';
import type { ReportFailure } from '../../model/node/contained-failures.ts';
import type { AdmitConnection } from '../../model/node/connection-budget.ts';

/**
 * A link is considered dead, regardless of its TCP state, if the peer does not send an echo within this time after a
 * frame, unless the cluster's timing allows more. The value is two default election timeouts (2 E in raft.md).
 */
const ECHO_TIMEOUT_MS = 500;
const SWEEP_MS = 250;
/** The sweep interval while no echo is awaited or owed. */
const IDLE_SWEEP_MS = 10_000;
/** The minimum interval between echoes from the receiver. It is well below `ECHO_TIMEOUT_MS`. */
const ECHO_MS = 250;
const LINKS_MAX = 4_096;
/** The flow-control window of a stream. It fits a long link, and costs no memory because streams are never paused. */
const WINDOW_BYTES: number = 16 * 1024 * 1024;
/** The maximum number of nodes whose send failures are counted. The node that failed least recently is dropped. */
const FAILING_NODES_MAX = 128;
/** The maximum time that a deferred frame waits for another frame to the same peer before it is sent. */
const DEFER_MS = 2;
/**
 * The maximum number of streams per connection. A peer opens one, and opens another if it reconnects before the first
 * has closed.
 */
const STREAMS_MAX = 16;
/** The interval at which a connection's timeouts are checked. Every check wakes up an idle node. */
const TICK_MS = 5_000;
const ECHO: Buffer = Buffer.from([ECHO_VALUE]);
const NO_FRAME: Uint8Array = new Uint8Array(0);

type SendMode = 'now' | 'soon' | 'routine';

interface Incoming {
  readonly call: GrpcCall;
  echoedAt: number;
  isEchoPending: boolean;
}

export interface PeerLinkEvents {
  /**
   * Called with each received frame. `sender` holds the role and node ID from the sender's certificate, and is
   * undefined without TLS.
   */
  frame(bytes: Uint8Array, sender?: NodeProof): void;
  unreachable(peer: MemberId): void;
  backlog?(peer: MemberId, change: BacklogChange): void;
  /** Called when an unexpected error has terminated an incoming stream or connection. */
  readonly reportFailure?: ReportFailure;
  /** Returns the echo timeout that suits the cluster's current timing. */
  readonly echoTimeoutMs?: () => number;
  /** Returns this node's gossip address, for callers that know only its Raft endpoint. */
  readonly gossipAddress?: () => Endpoint;
}

export class PeerLinks implements AsyncDisposable {
  readonly exits: ExitWatch;
  readonly #events: PeerLinkEvents;
  readonly #now: () => number;
  readonly #identity: TlsIdentity | undefined;
  readonly #connect: SecureConnect;
  readonly #unsubscribe: (() => void) | undefined;
  readonly #sockets: WeakMap<GrpcCall['peer'], Socket> = new WeakMap();
  readonly #server: GrpcServer;
  #listener: TcpListener | undefined;
  #acceptErrors = 0;
  #malformed = 0;
  readonly #links: Map<MemberId, PeerLink> = new Map();
  readonly #dialed: Map<MemberId, { readonly address: string; readonly at: number }> = new Map();
  readonly #sendFailures: Map<NodeId, number> = new Map();
  readonly #incoming: Set<Incoming> = new Set();
  readonly #replies: ReplyStreams = new ReplyStreams();
  readonly #dialer: Dialer & Uplink;
  #due: PeerLink[] = [];
  #sweeper: { readonly timer: NodeJS.Timeout; readonly delayMs: number; readonly dueAt: number } | undefined;
  #wasSweepLate = false;
  /** The timer that runs while deferred frames are waiting. */
  #deferTimer: NodeJS.Timeout | undefined;
  #isClosed = false;
  readonly #stats: PeerStats = {
    links: 0,
    messagesSent: 0,
    messagesReceived: 0,
    messagesDropped: 0,
    bytesSent: 0,
    bytesReceived: 0,
    reconnects: 0,
    connectionsAccepted: 0,
    connectionsRefused: 0,
    connectionsMalformed: 0,
  };

  /** If `identity` is given, it is used to secure the links with TLS. */
  constructor(events: PeerLinkEvents, now: () => number, identity?: TlsIdentity) {
    this.#events = events;
    this.#now = now;
    this.exits = new ExitWatch(now);
    this.#identity = identity;
    this.#connect = new SecureConnect(identity);
    this.#dialer = {
      pool: new BytePool(),
      now,
      connect: (endpoint) => this.#connect.socket(endpoint, 'h2'),
      receiverFor: (socket) => (this.#listener === undefined ? this.#receiverFor(socket) : undefined),
      bulkAt: Number.NEGATIVE_INFINITY,
    };
    let wasSecured = this.#connect.isSecured;
    let certificate = identity?.material.certificate;
    this.#unsubscribe = identity?.onChange(() => {
      const { isSecured } = this.#connect;
      // The next frame to each peer opens a new link with the new TLS setting.
      if (isSecured !== wasSecured) this.#dropAll();
      // Peers close a link when its certificate expires, and reconnecting only then would delay Raft.
      else if (identity.material.certificate !== certificate) this.#renewAll();
      wasSecured = isSecured;
      certificate = identity.material.certificate;
    });
    this.#server = new GrpcServer({
      methods: new Map<string, GrpcMethod>([
        [EXCHANGE_PATH, { kind: 'stream', open: (call) => this.#onExchange(call) }],
        [GOSSIP_ADDRESS_PATH, { kind: 'unary', handle: (call) => this.#replyWithGossipAddress(call) }],
      ]),
      limits: {
        connections: LINKS_MAX,
        callWindowBytes: WINDOW_BYTES,
        calls: STREAMS_MAX,
        requestBytes: PEER_FRAME_BYTES_MAX,
        tickMs: TICK_MS,
      },
      onFault: () => this.#onMalformed(),
      reportFailure: (error, operation) => events.reportFailure?.(error, operation),
    });
  }

  get stats(): Readonly<PeerStats> {
    const { accepted = 0, refused = 0 } = this.#listener ?? {};
    return {
      ...this.#stats,
      links: this.#links.size,
      ...(this.#sendFailures.size > 0 && { sendFailures: Object.fromEntries(this.#sendFailures) }),
      connectionsAccepted: accepted,
      connectionsRefused: refused + this.#acceptErrors,
      connectionsMalformed: this.#malformed,
    };
  }

  /** Starts listening, and resolves with the bound address. Rejects with the system error. */
  async listen(at: Endpoint, admit?: AdmitConnection): Promise<Endpoint> {
    const listener = new TcpListener({
      admit,
      onAdmitted: (socket) => this.exits.add(socket),
      tls: { identity: this.#identity, protocols: ['h2'], mayStaySilent: (socket) => this.exits.isWatched(socket) },
      requiresHttp2: true,
      accept: (socket) => {
        const peer = peerOf(socket, this.#identity);
        this.#sockets.set(peer, socket);
        this.#server.accept(socket, peer);
        socket.resume();
      },
      onMalformed: () => this.#onMalformed(),
      onAcceptError: () => {
        this.#acceptErrors += 1;
      },
    });
    await listener.listen(at);
    this.#listener = listener;
    return listener.local;
  }

  /** Returns the address from which each node has opened its link to this one. */
  sources(): readonly { readonly node: NodeId; readonly host: string }[] {
    return this.#replies.sources();
  }

  /** The listen address, or undefined if the server is not listening. */
  get local(): Endpoint | undefined {
    return this.#listener?.local;
  }

  /**
   * Starts listening on another address, and reconnects to all peers. If it rejects with a system error, the server is
   * no longer listening on any address.
   */
  async moveTo(at: Endpoint): Promise<void> {
    this.#dropAll();
    this.#listener?.destroyAll();
    await this.#listener?.moveTo(at);
  }

  /**
   * Queues a frame until the next {@link flush}. With `soon`, the frame is sent with the next frame to that peer, or
   * after a short delay. With `routine`, the peer usually does not send an echo, which saves two packets. Frames to the
   * same peer stay in order, except that small urgent frames overtake a backlog.
   */
  gather(to: MemberId, endpoint: Endpoint, bytes: Uint8Array, when: SendMode = 'now', isUrgent = false): void {
    const isReply = endpoint === NO_RAFT_ENDPOINT;
    const link = isReply ? undefined : this.#linkTo(to, endpoint);
    const isQueued = isReply ? this.#replies.send(to, bytes) : link?.gather(bytes, when === 'routine', isUrgent);
    if (isQueued !== true) {
      this.#stats.messagesDropped += 1;
      this.#countSendFailure(nodeIdOf(to));
      return;
    }
    this.#stats.messagesSent += 1;
    this.#stats.bytesSent += bytes.length;
    if (link === undefined) return;
    if (link.isWaiting) this.#sweepIn(SWEEP_MS);
    if (when === 'soon') this.#deferTimer ??= setTimeout(this.#sendWaiting, DEFER_MS);
    else if (!link.isFlushDue) {
      link.isFlushDue = true;
      this.#due.push(link);
    }
  }

  /** Queues a single frame and flushes. */
  send(to: MemberId, endpoint: Endpoint, bytes: Uint8Array, when: SendMode = 'now'): void {
    this.gather(to, endpoint, bytes, when);
    this.flush();
  }

  /** Sends the queued frames, in one message per peer. */
  flush(): void {
    if (this.#due.length === 0) return;
    const due = this.#due;
    this.#due = [];
    for (const link of due) link.flush();
  }

  #countSendFailure(node: NodeId): void {
    const failures = this.#sendFailures;
    const count = failures.get(node) ?? 0;
    failures.delete(node);
    failures.set(node, count + 1);
    if (failures.size > FAILING_NODES_MAX) failures.delete(failures.keys().next().value as NodeId);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearTimeout(this.#sweeper?.timer);
    clearTimeout(this.#deferTimer);
    this.#unsubscribe?.();
    this.#isClosed = true;
    this.exits[Symbol.dispose]();
    for (const [peer, link] of this.#links) this.#drop(peer, link);
    const closed = Promise.all([this.#server.close(0), this.#listener?.close()]);
    this.#listener?.destroyAll();
    await closed;
  }

  /** Records a protocol violation on a connection, either during setup or later. */
  #onMalformed(): void {
    this.#malformed += 1;
    // Deliver an invalid frame, so that the core drops it and reports the problem.
    this.#events.frame(NO_FRAME);
  }

  readonly #sendWaiting = (): void => {
    this.#deferTimer = undefined;
    for (const link of this.#links.values()) link.flush();
  };

  #linkTo(to: MemberId, endpoint: Endpoint): PeerLink | undefined {
    const held = this.#links.get(to);
    const isSame = held?.endpoint.host === endpoint.host && held.endpoint.port === endpoint.port;
    if (held !== undefined && isSame && !held.isClosed) return held;
    const address = formatEndpoint(endpoint);
    if (held !== undefined) this.#drop(to, held);
    const now = this.#now();
    const dialed = this.#dialed.get(to);
    if (dialed?.address === address && now - dialed.at < REDIAL_MS) return undefined;
    if (this.#links.size >= LINKS_MAX) return undefined;
    if (dialed !== undefined) this.#stats.reconnects += 1;
    this.#dialed.set(to, { address, at: now });
    const link = this.#dial(to, endpoint);
    this.#links.set(to, link);
    return link;
  }

  /**
   * Replaces every link, switching over once the new one is established. The old CA will soon be distrusted, and
   * connections that were opened with its certificates will then be closed.
   */
  #renewAll(): void {
    for (const [peer, link] of this.#links) {
      const next = this.#dial(peer, link.endpoint, () => {
        if (this.#links.get(peer) !== link || link.isClosed) {
          next.close();
          return;
        }
        link.flush();
        this.#events.backlog?.(peer, 'ended');
        this.#links.set(peer, next);
        setTimeout(() => link.close(), ECHO_TIMEOUT_MS).unref();
      });
    }
  }

  #dial(to: MemberId, endpoint: Endpoint, opened: () => void = () => undefined): PeerLink {
    const link: PeerLink = new PeerLink(endpoint, this.#dialer, {
      opened,
      backlog: (change) => {
        if (this.#links.get(to) === link) this.#events.backlog?.(to, change);
        this.#sweepIn(SWEEP_MS);
      },
      broken: () => {
        if (this.#links.get(to) === link) this.#events.unreachable(to);
      },
    });
    return link;
  }

  #dropAll(): void {
    for (const [peer, link] of this.#links) this.#drop(peer, link);
    this.#dialed.clear();
  }

  #drop(peer: MemberId, link: PeerLink): void {
    link.close();
    this.#links.delete(peer);
  }

  /** Schedules a sweep on demand, because an idle node should not wake up for it. */
  #sweepIn(delayMs: number): void {
    if (this.#isClosed || (this.#sweeper !== undefined && this.#sweeper.delayMs <= delayMs)) return;
    clearTimeout(this.#sweeper?.timer);
    this.#sweeper = { timer: setTimeout(() => this.#sweep(), delayMs).unref(), delayMs, dueAt: this.#now() + delayMs };
  }

  #sweep(): void {
    const now = this.#now();
    // After a stall, timers run before the sockets are read, so the echoes may already have arrived.
    const isLate = !this.#wasSweepLate && now - (this.#sweeper?.dueAt ?? now) > ECHO_MS / 2;
    const timeoutMs = isLate
      ? Number.POSITIVE_INFINITY
      : Math.max(ECHO_TIMEOUT_MS, this.#events.echoTimeoutMs?.() ?? 0);
    this.#wasSweepLate = isLate;
    this.#sweeper = undefined;
    for (const [peer, link] of this.#links) {
      link.sweep(timeoutMs, now);
      if (link.isClosed) this.#links.delete(peer);
      else if (link.isWaiting) this.#sweepIn(SWEEP_MS);
    }
    for (const [peer, { at }] of this.#dialed)
      if (now - at > UNUSED_MS && !this.#links.has(peer)) this.#dialed.delete(peer);
    for (const incoming of this.#incoming) if (incoming.isEchoPending) this.#echo(incoming, now);
    if (this.#dialed.size + this.#links.size > 0) this.#sweepIn(IDLE_SWEEP_MS);
  }

  /** Returns the handler for the frames that come back on an outgoing connection. */
  #receiverFor(socket: Socket): (frame: Uint8Array) => void {
    return (frame) => {
      const sender = nodeProof(peerOf(socket, this.#identity));
      // The other node may have been removed since the handshake.
      if (sender === undefined && this.#connect.isSecured) return void socket.destroy();
      this.#stats.messagesReceived += 1;
      this.#stats.bytesReceived += frame.length;
      this.#events.frame(plainBytes(frame), sender);
    };
  }

  #onExchange(call: GrpcCall): void {
    const sender = nodeProof(call.peer);
    if (call.peer.removed !== undefined || (this.#identity?.plain === 'refused' && sender === undefined)) {
      const message = 'only nodes of this cluster may connect to this port, and they must present their certificate';
      call.end({ code: STATUS.unauthenticated, message });
      return;
    }
    exemptFromThrottle(this.#sockets.get(call.peer));
    const incoming: Incoming = { call, echoedAt: 0, isEchoPending: false };
    this.#incoming.add(incoming);
    let endReplies: (() => void) | undefined;
    const forget = (): void => {
      this.#incoming.delete(incoming);
      endReplies?.();
    };
    call.onMessage = (bytes) => {
      const message = call.peer.lostAccess?.();
      if (message !== undefined) {
        forget();
        call.end({ code: STATUS.unauthenticated, message });
        return;
      }
      const frames = splitPeerBatch(plainBytes(bytes));
      endReplies ??= this.#replies.add(call, frames[0] ?? NO_FRAME, sender);
      this.#stats.messagesReceived += frames.length;
      this.#stats.bytesReceived += bytes.length;
      if (!isUnconfirmedBatch(bytes)) this.#confirm(incoming);
      for (const frame of frames) this.#events.frame(frame, sender);
    };
    call.onCancel = forget;
    call.onEnd = () => {
      forget();
      call.end();
    };
  }

  #replyWithGossipAddress(call: GrpcCall): void {
    const address = this.#events.gossipAddress?.();
    if (address === undefined)
      call.end({ code: STATUS.unimplemented, message: 'this node does not report its gossip address' });
    else call.reply(Buffer.from(formatEndpoint(address)));
  }

  #confirm(incoming: Incoming): void {
    const now = this.#now();
    incoming.isEchoPending = true;
    if (now - incoming.echoedAt >= ECHO_MS) this.#echo(incoming, now);
    else this.#sweepIn(SWEEP_MS);
  }

  #echo(incoming: Incoming, now: number): void {
    incoming.isEchoPending = false;
    incoming.echoedAt = now;
    incoming.call.send(ECHO);
  }
}
