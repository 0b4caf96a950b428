/**
 * Manages the sockets for all mDNS links. Multicast memberships are silently dropped when an interface disappears, so
 * the interfaces are checked once a second, and new or recreated ones get a new socket.
 */
import type { RemoteInfo } from 'node:dgram';
import { isIPv6Address } from '../../base/ip-family.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import type { Question, Reply } from './announcement.ts';
import {
  contains,
  keyOfLink,
  LOOPBACK,
  findMdnsLinks,
  type MdnsInterface,
  type MdnsLink,
  machineInterfaces,
  type InterfaceScope,
} from './links.ts';
import { type MdnsDrops, type MdnsListener, type MdnsSide, MdnsSocket, noDrops } from './mdns-socket.ts';
import { type DnsRecord, type AdvertisedIdentity, offerName } from './records.ts';

export interface LinksListener extends MdnsListener {
  /**
   * Called when a link changes. It is not called for the initial links, or for links on which the node only listens.
   */
  onLink(change: LinkChange): void;
}

export interface LinkChange {
  readonly link: MdnsLink;
  /**
   * The kind of change. A link that was added (`came`) or recreated (`renewed`) has missed all earlier announcements
   * and queries.
   */
  readonly kind: 'came' | 'renewed' | 'left';
  /** Whether nodes on this link can be joined, which requires the link to have the same IP version as our address. */
  readonly isHome: boolean;
}

export interface LinksOptions {
  readonly on: MdnsInterface;
  readonly reach: InterfaceScope;
  readonly side?: MdnsSide;
  readonly listener: LinksListener;
}

/** A node's offer to meet its peers at any of these local addresses. */
export interface MoveOffer extends AdvertisedIdentity {
  readonly addresses: readonly string[];
}

const CHECK_INTERVAL_MS = 1_000;
/**
 * The maximum fraction of time spent checking interfaces. With hundreds of interfaces, a check takes 50 ms, so checks
 * run less often.
 */
const CHECK_SHARE_MAX = 0.01;
const CHECK_INTERVAL_MS_MAX = 5_000;

export class MdnsLinks {
  readonly drops: MdnsDrops = noDrops();
  readonly #options: LinksOptions;
  /** The sockets, keyed by link. */
  readonly #sockets: Map<string, MdnsSocket> = new Map();
  /** The links whose socket still did not receive its own packets after it was replaced. */
  readonly #linksWithoutEcho: Set<string> = new Set();
  readonly #warned: Set<string> = new Set();
  #timer: NodeJS.Timeout | undefined;
  #checking: Promise<void> = Promise.resolve();
  #isClosed = false;

  private constructor(options: LinksOptions) {
    this.#options = options;
  }

  /**
   * Resolves once the sockets are open. If there is no link yet, it resolves anyway and `onLink` reports the first one.
   * Rejects with `DiscoveryError` if mDNS is unavailable on every link that has our address.
   */
  static async open(options: LinksOptions): Promise<MdnsLinks> {
    const links = new MdnsLinks(options);
    const problems = await links.#reconcile(links.#links(), true);
    if (problems.length > 0 && !links.isOpen) {
      await links.close();
      throw problems[0];
    }
    links.#scheduleCheck(CHECK_INTERVAL_MS);
    return links;
  }

  /** Whether at least one link can be used to join other nodes. */
  get isOpen(): boolean {
    return [...this.#sockets.values()].some(({ link }) => this.#isHome(link));
  }

  /** Sends a query on all links. `knownOn` returns the answers that were received on a link. */
  query(questions: readonly Question[], knownOn?: (link: MdnsLink) => readonly DnsRecord[], offer?: MoveOffer): void {
    for (const socket of this.#sockets.values()) {
      const isOffered = offer?.addresses.some((address) => contains(socket.link.neighbors, address)) === true;
      const known = knownOn?.(socket.link) ?? [];
      socket.query(isOffered ? [...questions, { name: offerName(offer), type: 'TXT' }] : questions, known);
    }
  }

  /** Sends a query on the named interface, or by default on the links that have our address. */
  queryOn(name: string | undefined, questions: readonly Question[]): void {
    for (const socket of this.#sockets.values())
      if (name === undefined ? socket.link.isOurs : socket.link.name === name) socket.query(questions, []);
  }

  /**
   * Multicasts a response on all links that have our address, or only on `link`. Settles when the packets have been
   * sent or sending has failed.
   */
  async respond(reply: Reply, link?: MdnsLink): Promise<void> {
    const sockets = [...this.#sockets].filter(([key, { link: on }]) => on.isOurs && (!link || keyOfLink(link) === key));
    await Promise.all(sockets.map(([, socket]) => socket.respond(reply)));
  }

  /** Sends a unicast response to a legacy query, echoing its ID and questions. */
  respondTo(to: QuerySender, questions: readonly Question[], reply: Reply): void {
    this.#sockets.get(keyOfLink(to.link))?.respondTo(to.from, to.id, questions, reply);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    await this.#checking;
    await Promise.all([...this.#sockets.values()].map((socket) => socket.close()));
    this.#sockets.clear();
  }

  #scheduleCheck(afterMs: number): void {
    if (this.#isClosed) return;
    this.#timer = setTimeout(() => {
      this.#checking = this.#watch();
    }, afterMs);
  }

  async #watch(): Promise<void> {
    const startedAt = performance.now();
    const links = this.#links();
    const tookMs = performance.now() - startedAt;
    for (const problem of await this.#reconcile(links)) this.#warn(problem.message);
    this.#scheduleCheck(Math.min(Math.max(CHECK_INTERVAL_MS, tookMs / CHECK_SHARE_MAX), CHECK_INTERVAL_MS_MAX));
  }

  #isHome({ isOurs, family, name }: MdnsLink): boolean {
    return isOurs && (name === LOOPBACK || family === (isIPv6Address(this.#options.on.address) ? 'IPv6' : 'IPv4'));
  }

  #notify(link: MdnsLink, kind: LinkChange['kind']): void {
    if (link.isOurs && !this.#isClosed) this.#options.listener.onLink({ link, kind, isHome: this.#isHome(link) });
  }

  /** Returns the current links, or the previous ones if the interfaces cannot be listed. */
  #links(): readonly MdnsLink[] {
    try {
      return findMdnsLinks(this.#options.on, machineInterfaces(), this.#options.reach);
    } catch (error) {
      this.#warn(`failed to list the network interfaces: ${errorMessage(error)}`);
      return [...this.#sockets.values()].map(({ link }) => link);
    }
  }

  /** Opens, reopens and closes sockets to match `links`. Returns the errors on links with our address. */
  async #reconcile(links: readonly MdnsLink[], isFirst = false): Promise<Error[]> {
    const problems: Error[] = [];
    const gone = new Map(this.#sockets);
    for (const link of links) {
      const key = keyOfLink(link);
      gone.delete(key);
      const before = this.#sockets.get(key);
      const isUsable = before !== undefined && this.#isWorking(key, before, link);
      if (before !== undefined && isUsable) before.link = link;
      if (isUsable || this.#isClosed) continue;
      try {
        const { listener, side } = this.#options;
        this.#sockets.set(key, await MdnsSocket.open(link, listener, side, this.drops));
      } catch (error) {
        if (link.isOurs) problems.push(error as Error);
        continue;
      }
      await before?.close();
      if (!isFirst) this.#notify(link, before === undefined ? 'came' : 'renewed');
    }
    for (const [key, socket] of gone) {
      this.#sockets.delete(key);
      this.#notify(socket.link, 'left');
      await socket.close();
    }
    return problems;
  }

  /**
   * Returns whether the socket still works, which means that its interface is unchanged, it is a member of the
   * multicast group, and it receives its own packets.
   */
  #isWorking(key: string, socket: MdnsSocket, link: MdnsLink): boolean {
    if (socket.link.identity !== link.identity || !socket.isInGroup()) return false;
    if (!socket.isMissingOwnPackets()) {
      if (socket.hasHeard) this.#linksWithoutEcho.delete(key);
      return true;
    }
    if (!this.#linksWithoutEcho.has(key)) {
      this.#linksWithoutEcho.add(key);
      return false;
    }
    if (link.isOurs)
      this.#warn(
        `this node is not receiving its own mDNS packets on ${link.name} (${link.family}): check that the firewall allows UDP port 5353`,
      );
    return true;
  }

  #warn(text: string): void {
    if (this.#warned.has(text) || this.#warned.size >= 20) return;
    this.#warned.add(text);
    this.#options.listener.onWarning(`mDNS: ${text}`);
  }
}

export interface QuerySender {
  readonly from: RemoteInfo;
  readonly id: number;
  readonly link: MdnsLink;
}
