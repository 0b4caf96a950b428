/**
 * The mDNS socket for one link. This is the only module that uses the multicast-dns package, and it validates all
 * incoming packets.
 */
import { contained, type ReportFailure } from '../../model/node/contained-failures.ts';
import { createSocket, type RemoteInfo, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { isIP } from 'node:net';
import makeMdns from 'multicast-dns';
import { FunkError } from '../../base/errors.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import type { Question, Reply } from './announcement.ts';
import { contains, isFromOtherSubnet, LOOPBACK, type MdnsLink } from './links.ts';
import { type DnsRecord, labelOf, SERVICE_TYPE } from './records.ts';

const MDNS_PORT = 5353;
const GROUP_V4 = '224.0.0.251';
const GROUP_V6 = 'ff02::fb';
/** Size limits for incoming packets. They are higher than anything that fits in a valid 9,000-byte packet. */
const RECORDS_MAX = 512;
const QUESTIONS_MAX = 64;
const NAME_BYTES_MAX = 255;
const TEXT_LINES_MAX = 32;
/** The mask for the opcode and the response code in a packet's flags. */
const OPCODE_AND_RCODE_MASK = 0x780f;
const TRUNCATED = 0x200;
const KNOWN_PER_PACKET = 10;

/**
 * Indicates that mDNS is unavailable on an interface, because another program uses the port exclusively or the
 * operating system denies access.
 */
export class DiscoveryError extends FunkError {
  readonly code = 'FUNK_DISCOVERY';
}

/**
 * The port that a socket uses. `shared` means port 5353, and `own` means a random port, as used for legacy unicast
 * queries (RFC 6762 §5.1).
 */
export type MdnsSide = 'shared' | 'own';

export interface MdnsListener {
  onQuery(query: ReceivedQuery): void;
  onResponse(records: readonly DnsRecord[], link: MdnsLink): void;
  onWarning(text: string): void;
  /** Reports an error that occurs while handling a packet. By default, the error is passed on as a warning. */
  readonly reportFailure?: ReportFailure | undefined;
}

export interface ReceivedQuery {
  readonly questions: readonly Question[];
  /** Answers that the sender already knows. */
  readonly known: readonly DnsRecord[];
  /** Whether more known answers follow in later packets (RFC 6762 §7.2). */
  readonly isContinued: boolean;
  readonly id: number;
  readonly from: RemoteInfo;
  readonly link: MdnsLink;
}

/** The number of dropped packets, by reason. */
export interface MdnsDrops {
  garbled: number;
  offLink: number;
  wrongPort: number;
  tooLarge: number;
}

export class MdnsSocket {
  readonly #drops: MdnsDrops;
  readonly #mdns: makeMdns.MulticastDNS;
  readonly #socket: Socket;
  readonly #listener: MdnsListener;
  readonly #side: MdnsSide;
  readonly #group: { readonly port: number; readonly address: string };
  /** A queue with one entry per outgoing packet, listing the instance labels in that packet that contain dots. */
  readonly #dotted: (readonly string[])[] = [];
  /**
   * A second socket, which is bound to the group's address and so receives only multicast packets. Node.js does not
   * report a packet's destination, so the main socket cannot tell them from routed unicast packets.
   */
  #groupSocket: Socket | undefined;
  /** The senders of the packets that the second socket has passed on. */
  readonly #multicastSenders: WeakSet<RemoteInfo> = new WeakSet();
  /** The number of those packets whose copy the main socket has yet to drop. */
  #copiesDue = 0;
  #link: MdnsLink;
  /**
   * Whether we have sent packets to the group without receiving anything since, not even our own looped-back packets.
   */
  #isEchoDue = false;
  #checksWithoutEcho = 0;
  #hasHeard = false;
  #isClosed = false;

  private constructor(link: MdnsLink, listener: MdnsListener, side: MdnsSide, drops: MdnsDrops) {
    const isV6 = link.family === 'IPv6';
    this.#group = { port: MDNS_PORT, address: isV6 ? GROUP_V6 : GROUP_V4 };
    this.#listener = listener;
    this.#link = link;
    this.#side = side;
    this.#drops = drops;
    this.#socket = socketWithWholeLabels(isV6, this.#dotted);
    this.#socket.once('listening', () => this.#joinGroup());
    this.#mdns = makeMdns({
      socket: this.#socket,
      // This class manages the multicast group membership itself, because the package joins the group only once.
      multicast: false,
      ip: this.#group.address,
      interface: link.interface,
      // Bind to the wildcard address. On Linux, a socket that is bound to a specific address does not receive multicast
      // packets (multicast-dns #53).
      bind: isV6 ? '::' : '0.0.0.0',
      // With port 0, the system chooses the port when the first packet is sent.
      ...(isV6 ? { type: 'udp6' } : {}),
      ...(side === 'own' ? { port: 0 } : {}),
    });
    const report: ReportFailure =
      listener.reportFailure ??
      ((error, operation) => listener.onWarning(`${operation} failed: ${errorMessage(error)}`));
    this.#mdns.on('query', contained(report, 'handling an mDNS query', this.#onQuery.bind(this)));
    this.#mdns.on('response', contained(report, 'handling an mDNS response', this.#onResponse.bind(this)));
    this.#mdns.on('warning', (error: Error & { code?: string }) => this.#onWarning(error));
  }

  /**
   * Resolves when the socket is open. Rejects with {@link DiscoveryError} if the port cannot be shared. If `side` is
   * `own`, the socket receives only responses to its own queries.
   */
  static async open(
    link: MdnsLink,
    listener: MdnsListener,
    side: MdnsSide = 'shared',
    drops: MdnsDrops = noDrops(),
  ): Promise<MdnsSocket> {
    const opened = new MdnsSocket(link, listener, side, drops);
    // The package may report an error twice, so this listener is never removed.
    let fail = (error: Error): void => opened.#listener.onWarning(`mDNS on ${nameOf(link)}: ${error.message}`);
    const warn = fail;
    opened.#mdns.on('error', (error) => fail(error));
    try {
      await new Promise<void>((resolve, reject) => {
        fail = reject;
        opened.#mdns.once('ready', resolve);
      });
    } catch (error) {
      await opened.close();
      throw new DiscoveryError(`mDNS on ${nameOf(link)}: ${errorMessage(error)}`, { cause: error });
    }
    fail = warn;
    await opened.#listenToOtherSubnets();
    return opened;
  }

  get link(): MdnsLink {
    return this.#link;
  }

  /** Updates the link when the addresses of the same interface change. */
  set link(link: MdnsLink) {
    this.#link = link;
  }

  /** Whether any packet has been received, including our own. */
  get hasHeard(): boolean {
    return this.#hasHeard;
  }

  /**
   * Returns false if the socket had lost its group membership, for example because its interface was recreated. In that
   * case it has rejoined the group but should be replaced, because a socket can hold only about twenty memberships,
   * including stale ones.
   */
  isInGroup(): boolean {
    try {
      // The kernel stores the interface index, which changes when the interface is recreated.
      this.#socket.setMulticastInterface(this.#link.interface);
      if (this.#side === 'own') return true;
      this.#socket.addMembership(this.#group.address, this.#link.interface);
      return false;
    } catch {
      // EADDRINUSE means that the socket is still a member. Other errors mean that the interface is gone, which the
      // interface list also shows.
      return true;
    }
  }

  /**
   * Returns whether the socket has failed to receive the packets that it sent, for example after its interface was
   * moved to another network namespace and back. It is called once a second.
   */
  isMissingOwnPackets(): boolean {
    if (!this.#isEchoDue) return false;
    this.#checksWithoutEcho += 1;
    return this.#checksWithoutEcho > 2;
  }

  /** Sends a query. The known answers may span several packets (RFC 6762 §7.2). */
  query(questions: readonly Question[], known: readonly DnsRecord[]): void {
    if (this.#isClosed) return;
    this.#expectEcho();
    for (let at = 0; at === 0 || at < known.length; at += KNOWN_PER_PACKET) {
      const asked = at === 0 ? questions : [];
      const answers = known.slice(at, at + KNOWN_PER_PACKET);
      this.#noteLabels(asked, answers);
      const flags = at + KNOWN_PER_PACKET < known.length ? TRUNCATED : 0;
      const packet = { flags, questions: asked, answers: answers.map(toPacket) };
      this.#mdns.query(packet as unknown as makeMdns.QueryOutgoingPacket, this.#group as RemoteInfo);
    }
  }

  /** Multicasts a response. Settles when the packet has been sent or sending has failed. */
  respond(reply: Reply): Promise<void> {
    this.#noteLabels([], [...reply.answers, ...reply.additionals]);
    const packet = { answers: reply.answers.map(toPacket), additionals: reply.additionals.map(toPacket) };
    this.#expectEcho();
    return new Promise((resolve) => {
      this.#mdns.respond(packet as unknown as makeMdns.ResponseOutgoingPacket, () => resolve());
    });
  }

  /** Sends a unicast response to a legacy query, echoing its ID and questions. */
  respondTo(from: RemoteInfo, id: number, questions: readonly Question[], reply: Reply): void {
    this.#noteLabels(questions, [...reply.answers, ...reply.additionals]);
    const answers = reply.answers.map(toPacket);
    const additionals = reply.additionals.map(toPacket);
    const packet = { id, questions, answers, additionals } as unknown as makeMdns.ResponseOutgoingPacket;
    this.#mdns.respond(packet, from);
  }

  close(): Promise<void> {
    this.#isClosed = true;
    this.#closeGroupSocket();
    return new Promise((resolve) => this.#mdns.destroy(() => resolve()));
  }

  #joinGroup(): void {
    try {
      if (this.#side === 'shared') this.#socket.addMembership(this.#group.address, this.#link.interface);
      this.#socket.setMulticastInterface(this.#link.interface);
      this.#socket.setMulticastTTL(255);
      this.#socket.setMulticastLoopback(true);
    } catch (error) {
      this.#listener.onWarning(`mDNS on ${nameOf(this.#link)}: ${errorMessage(error)}`);
    }
  }

  async #listenToOtherSubnets(): Promise<void> {
    const { family, isOurs, name } = this.#link;
    const isOurIpv4Network = family !== 'IPv6' && isOurs && name !== LOOPBACK;
    if (this.#side === 'own' || !isOurIpv4Network) return;
    const socket = createSocket({ type: 'udp4', reuseAddr: true });
    this.#groupSocket = socket;
    socket.on('error', () => this.#closeGroupSocket());
    socket.on('message', (packet, from) => {
      if (!isFromOtherSubnet(this.#link, from.address)) return;
      this.#multicastSenders.add(from);
      this.#copiesDue += 1;
      this.#socket.emit('message', packet, from);
    });
    try {
      const listening = once(socket, 'listening');
      socket.bind({ ...this.#group, exclusive: true });
      await listening;
      socket.addMembership(this.#group.address, this.#link.interface);
    } catch {
      // Windows cannot bind a socket to a multicast address. Discovery still works within the interface's subnets.
      this.#closeGroupSocket();
    }
  }

  #closeGroupSocket(): void {
    this.#groupSocket?.close();
    this.#groupSocket = undefined;
  }

  #expectEcho(): void {
    if (this.#side === 'shared') this.#isEchoDue = true;
  }

  #noteLabels(questions: readonly Question[], records: readonly DnsRecord[]): void {
    const targets = records.flatMap((record) => (record.type === 'PTR' ? [record.data] : []));
    const names = [...questions.map((asked) => asked.name), ...records.map((held) => held.name), ...targets];
    this.#dotted.push(
      [...new Set(names.flatMap((name) => labelOf(name) ?? []))].filter((label) => label.includes('.')),
    );
  }

  #onQuery(packet: makeMdns.QueryPacket, from: RemoteInfo): void {
    if (!this.#isFromLink(from)) return;
    const { questions = [], answers = [] } = packet;
    const { flags, id } = packet as { readonly flags?: number; readonly id?: number };
    // RFC 6762 §18.3, §18.11: ignore other opcodes and error codes.
    if ((Number(flags) & OPCODE_AND_RCODE_MASK) !== 0) {
      this.#drops.garbled++;
      return;
    }
    if (questions.length > QUESTIONS_MAX || answers.length > RECORDS_MAX) {
      this.#drops.tooLarge++;
      return;
    }
    const asked = questions.map(({ name, type }) => ({ name: String(name), type: String(type) }));
    const known = answers.flatMap(fromPacket);
    const isContinued = (Number(flags) & TRUNCATED) !== 0;
    this.#listener.onQuery({ questions: asked, known, isContinued, id: Number(id), from, link: this.#link });
  }

  #onResponse(packet: makeMdns.ResponsePacket, from: RemoteInfo): void {
    if (!this.#isFromLink(from)) return;
    // RFC 6762 §6: ignore responses from other ports.
    if (from.port !== MDNS_PORT) {
      this.#drops.wrongPort++;
      return;
    }
    const { answers = [], additionals = [] } = packet;
    if (answers.length + additionals.length > RECORDS_MAX) {
      this.#drops.tooLarge++;
      return;
    }
    this.#listener.onResponse([...answers, ...additionals].flatMap(fromPacket), this.#link);
  }

  /**
   * Returns false for packets from outside this link, which must be ignored (RFC 6762 §11). Linux delivers multicast
   * packets from every interface on which any program has joined the group, and anyone can send unicast packets.
   */
  #isFromLink(from: RemoteInfo): boolean {
    if (!this.#isClosed && (this.#multicastSenders.has(from) || isFrom(this.#link, from.address))) {
      this.#isEchoDue = false;
      this.#checksWithoutEcho = 0;
      this.#hasHeard = true;
      return true;
    }
    if (this.#copiesDue > 0) this.#copiesDue -= 1;
    else this.#drops.offLink++;
    return false;
  }

  #onWarning(error: Error & { code?: string }): void {
    if (this.#isClosed) return;
    if (error.code === undefined) this.#drops.garbled++;
    else this.#listener.onWarning(`mDNS: ${error.message}`);
  }
}

export function noDrops(): MdnsDrops {
  return { garbled: 0, offLink: 0, wrongPort: 0, tooLarge: 0 };
}

/**
 * Returns whether the sender is on this link. Link-local IPv6 addresses are checked by zone, and other addresses
 * against the link's subnets.
 */
function isFrom(link: MdnsLink, address: string): boolean {
  const [bare = '', zone] = address.split('%');
  if (zone !== undefined && link.interface !== `::%${zone}`) return false;
  return contains(link.neighbors, bare);
}

function nameOf({ name, family, interface: on }: MdnsLink): string {
  return family === 'IPv6' ? `${name} over IPv6` : `${name} (${on})`;
}

/**
 * Creates a socket that patches outgoing packets, to fix names that the package cannot encode correctly. It reads the
 * labels to fix in each packet from `dotted`.
 */
function socketWithWholeLabels(isV6: boolean, dotted: (readonly string[])[]): Socket {
  const socket = createSocket({ type: isV6 ? 'udp6' : 'udp4', reuseAddr: true, ipv6Only: isV6 });
  const bind = socket.bind.bind(socket);
  // Without `exclusive`, the workers of `node:cluster` would share one socket, and each packet would reach only one of
  // them.
  socket.bind = ((port: number, address: string | undefined, onBound: () => void) =>
    bind({ port, exclusive: true, ...(address !== undefined && { address }) }, onBound)) as never;
  const send = socket.send.bind(socket) as (...parts: unknown[]) => void;
  socket.send = ((packet: Uint8Array | readonly Uint8Array[], ...rest: unknown[]): void => {
    // An array is a packet that has already been repaired and was queued until the socket was bound.
    if (packet instanceof Uint8Array) for (const label of dotted.shift() ?? []) joinLabels(packet, label);
    send(packet, ...rest);
  }) as never;
  return socket;
}

/**
 * Rejoins a split label in `packet`, in place. The package splits names at every dot, but an instance name is a single
 * label that may contain dots. Joining replaces a length byte with a dot, so the packet size stays the same. Names in
 * the packet are not compressed.
 */
export function joinLabels(packet: Uint8Array, label: string): void {
  const [service] = SERVICE_TYPE.split('.') as [string];
  const parted = Buffer.concat([...label.split('.'), service].map(lengthAndText));
  const joined = Buffer.concat([label, service].map(lengthAndText));
  const bytes = Buffer.from(packet.buffer, packet.byteOffset, packet.byteLength);
  for (let at = bytes.indexOf(parted); at !== -1; at = bytes.indexOf(parted, at + parted.length))
    joined.copy(bytes, at);
}

function lengthAndText(text: string): Buffer {
  const bytes = Buffer.from(text);
  return Buffer.concat([Buffer.of(bytes.length), bytes]);
}

function toPacket(record: DnsRecord): object {
  return { class: 'IN', ...record, data: record.type === 'TXT' ? [...record.data] : record.data };
}

/** Validates a record from the package. Returns an empty array for record types that are not used here. */
function fromPacket(record: unknown): DnsRecord[] {
  const { type, name, ttl, data, flush, class: family } = record as Record<string, unknown>;
  const isNameValid = typeof name === 'string' && name.length <= NAME_BYTES_MAX;
  if (!isNameValid || !isTtl(ttl) || family !== 'IN') return [];
  const shared = { name, ttl, flush: flush === true };
  if (type === 'PTR')
    return typeof data === 'string' && data.length <= NAME_BYTES_MAX ? [{ type, name, ttl, data }] : [];
  if (type === 'A' || type === 'AAAA') {
    return typeof data === 'string' && isIP(data) === (type === 'A' ? 4 : 6) ? [{ type, ...shared, data }] : [];
  }
  if (type === 'TXT') {
    const lines = (Array.isArray(data) ? data : [data]).slice(0, TEXT_LINES_MAX);
    return [{ type, ...shared, data: lines.map((line: unknown) => String(line)) }];
  }
  if (type !== 'SRV' || typeof data !== 'object' || data === null) return [];
  const { target, port, priority, weight } = data as Record<string, unknown>;
  const isComplete = typeof target === 'string' && target !== '' && typeof port === 'number' && port > 0;
  if (!isComplete) return [];
  return [{ type, ...shared, data: { target, port, priority: Number(priority), weight: Number(weight) } }];
}

function isTtl(ttl: unknown): ttl is number {
  return typeof ttl === 'number' && Number.isInteger(ttl) && ttl >= 0;
}
