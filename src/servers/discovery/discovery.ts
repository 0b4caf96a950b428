/**
 * Finds the nodes of a cluster by mDNS and announces this one. Several nodes can run on one machine.
 *
 * A node has one address, and is announced only on links where peers reach that address without a router: usually one interface, for IPv4 and IPv6.
 * Without `--interface`, the node also listens on all other interfaces, but joins no node that it hears there: if some members of a cluster cannot
 * reach each other, gossip suspects and fails them again and again. Instead, a node that finds no cluster on its own link, and is not part of one
 * yet, moves to the other interface as a whole. Later it only reports which nodes it hears, and which address would reach them.
 */
import type { ReportFailure } from '../../model/contained-failures.ts';
import { isIP } from 'node:net';
import type { Random } from '../../base/random.ts';
import { type Endpoint, isLoopback, isRoutable } from '../../model/endpoint.ts';
import type { Discovered } from '../../api/node-handle.ts';
import { type AnnouncedEndpoints, Announcement, legacyReply } from './announcement.ts';
import { keyOfLink, type MdnsInterface, type MdnsLink, type Reach } from './links.ts';
import { type LinkChange, MdnsLinks } from './mdns-links.ts';
import type { HeardQuery } from './mdns-socket.ts';
import { RateLimit } from './rate-limit.ts';
import { type DnsRecord, keyOfRecord, labelOf, ownerOf, SERVICE_TYPE, type ServiceKind } from './records.ts';
import { Schedule } from './schedule.ts';
import { Stranded, type StrandedNode } from './stranded.ts';
import { type FoundService, ServiceTable, type TableChanges } from './service-table.ts';

export interface FoundNode {
  readonly kind: ServiceKind;
  readonly nodeId: string;
  readonly endpoint: Endpoint;
}

export interface DiscoveryOptions {
  readonly interface: MdnsInterface;
  /** Default: the interface that has the address. */
  readonly reach?: Reach;
  readonly clusterName: string;
  readonly nodeId: string;
  readonly random: Random;
  /** A node with our cluster name was found, or has a new address. Never this node, but a different process with the same node id is reported. */
  readonly onFound?: (node: FoundNode) => void;
  /** It has withdrawn its records, or they have expired. */
  readonly onGone?: (node: FoundNode) => void;
  /** All nodes found, after every change and at the end of the first search. For `NodeHandle.discovered`. */
  readonly onDiscovered?: (discovered: Discovered) => void;
  /** Moves the node to that address of this machine, where its cluster is, by `moveTo`. False when it stays. */
  readonly goTo?: (address: string) => Promise<boolean>;
  /** A node of our cluster was heard that cannot be joined. Called once for each node and interface. */
  readonly onStranded?: (node: StrandedNode) => void;
  /** The interface was recreated, with the same address. */
  readonly onNote?: (text: string) => void;
  /** A warning for the log, once per text. */
  readonly onWarning?: (text: string) => void;
  readonly reportFailure?: ReportFailure;
}

export interface DiscoveryStats {
  readonly found: number;
  readonly dropped: Readonly<Record<string, number>>;
}

const MDNS_PORT = 5353;
/** Known answers in queries of the first search: few, so that the query fits one packet and responders do not wait for more. */
const KNOWN_IN_SEARCH_MAX = 10;
/** Known answers in later queries, in forty packets. Others are sent again by their responders, which is harmless. */
const KNOWN_ANSWERS_MAX = 400;
/** Instances without an SRV record that are queried by name in one query. */
const UNRESOLVED_MAX = 8;
/** Packets handled per second; more is an attack. */
const PACKETS_PER_SECOND_MAX = 1000;
const LEGACY_REPLIES_PER_SECOND_MAX = 20;
const WARNINGS_MAX = 20;
/** Announcements per second in response to goodbyes for our records. */
const REPEATS_PER_SECOND_MAX = 2;

export class Discovery implements AsyncDisposable {
  readonly #options: DiscoveryOptions;
  /** The current interface. */
  #on: MdnsInterface;
  #table: ServiceTable;
  readonly #nodes: Map<string, FoundNode> = new Map();
  /** All endpoints that this process has ever announced: caches on the link keep old ones for a while. */
  readonly #ownEndpoints: Set<string> = new Set();
  readonly #warned: Set<string> = new Set();
  readonly #packets: RateLimit = new RateLimit(PACKETS_PER_SECOND_MAX);
  readonly #legacy: RateLimit = new RateLimit(LEGACY_REPLIES_PER_SECOND_MAX);
  readonly #again: RateLimit = new RateLimit(REPEATS_PER_SECOND_MAX);
  readonly #stranded: Stranded;
  /** Queries of others that will be answered together. */
  #asked: HeardQuery[] = [];
  #announcement: Announcement;
  #schedule: Schedule | undefined;
  #links: MdnsLinks | undefined;
  #timer: NodeJS.Timeout | undefined;
  #searched = false;
  #stopping: Promise<void> | undefined;

  constructor(options: DiscoveryOptions) {
    this.#options = options;
    this.#stranded = new Stranded(options);
    this.#on = options.interface;
    this.#announcement = new Announcement(options, {});
    this.#table = tableFor(options.interface);
  }

  /** Starts queries and responses, or waits for an interface with our address. Rejects with DiscoveryError when mDNS cannot be used. */
  async start(): Promise<void> {
    this.#links = await this.#open(this.#on);
    this.#begin();
  }

  /**
   * Moves to another address of the node: withdraws the records on the old link, forgets the nodes found there, and starts a new search. Rejects
   * with DiscoveryError when mDNS cannot be used there; then nothing has changed.
   */
  async moveTo(on: MdnsInterface, endpoints: AnnouncedEndpoints): Promise<void> {
    if (this.#stopping !== undefined) return;
    const links = this.#links === undefined ? undefined : await this.#open(on);
    // `stop` may have been called meanwhile.
    if (this.#isStopping()) return await links?.close();
    const [left, before] = [this.#links, this.#announcement];
    this.#links = links;
    this.#on = on;
    this.#schedule = undefined;
    this.#searched = false;
    this.#asked = [];
    this.#replaceAnnouncement(endpoints);
    const gone = this.#table.found();
    this.#table = tableFor(on);
    this.#apply({ found: [], gone });
    // Before the new announcement, which it would withdraw on the same link.
    if (!before.isEmpty) await left?.respond(before.goodbye());
    if (links !== undefined && !this.#isStopping()) this.#begin();
    await left?.close();
  }

  /** Replaces the announced endpoints. May be called before `start`, and repeatedly. */
  announce(endpoints: AnnouncedEndpoints): void {
    const before = this.#announcement;
    this.#replaceAnnouncement(endpoints);
    if (this.#schedule === undefined || this.#stopping !== undefined) return;
    const goodbye = before.goodbyeBefore(this.#announcement);
    if (goodbye.answers.length > 0) void this.#links?.respond(goodbye);
    this.#schedule.announce(performance.now());
    this.#turn();
  }

  /** The nodes found with our cluster name, without this one. */
  nodes(): FoundNode[] {
    return [...this.#nodes.values()];
  }

  stats(): DiscoveryStats {
    const refused = { tableFull: this.#table.refused, tooMany: this.#packets.refused };
    return {
      found: new Set([...this.#nodes.values()].map(({ nodeId }) => nodeId)).size,
      dropped: { ...this.#links?.drops, ...refused },
    };
  }

  /** Withdraws our records and closes the sockets. */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  async #stop(): Promise<void> {
    clearTimeout(this.#timer);
    const links = this.#links;
    if (links === undefined) return;
    if (!this.#announcement.isEmpty) await links.respond(this.#announcement.goodbye());
    await links.close();
  }

  async #open(on: MdnsInterface): Promise<MdnsLinks> {
    const isCurrent = (): boolean => links === undefined || links === this.#links;
    const listener = {
      onQuery: (query: HeardQuery): void => {
        if (isCurrent()) this.#onQuery(query);
      },
      onResponse: (records: readonly DnsRecord[], link: MdnsLink): void => {
        if (isCurrent()) this.#onResponse(records, link);
      },
      onWarning: (text: string): void => this.#warn(text),
      reportFailure: this.#options.reportFailure,
      onLink: (change: LinkChange): void => {
        if (isCurrent()) this.#onLink(change);
      },
    };
    let links: MdnsLinks | undefined;
    links = await MdnsLinks.open({ on, reach: this.#options.reach ?? 'own interface', listener });
    return links;
  }

  #onLink({ link: { name }, kind, isHome }: LinkChange): void {
    if (this.#isStopping()) return;
    if (!isHome) {
      if (kind !== 'left') this.#schedule?.again(performance.now());
      this.#turn();
      return;
    }
    // Changes of the address are reported by `AddressWatch`.
    if (kind === 'renewed') this.#options.onNote?.(`interface ${name} was recreated: restarting discovery`);
    if (kind !== 'left') this.#begin();
  }

  #isStopping(): boolean {
    return this.#stopping !== undefined;
  }

  /** Starts search and announcements, once there is a link with our address. */
  #begin(): void {
    if (this.#links?.isOpen !== true) {
      this.#warn(`no interface has the address ${this.#on.address} yet: mDNS is waiting for it`);
      return;
    }
    this.#schedule = new Schedule(this.#options.random, performance.now());
    if (!this.#announcement.isEmpty) this.#schedule.announce(performance.now());
    this.#turn();
  }

  #turn(): void {
    if (this.#schedule === undefined || this.#stopping !== undefined) return;
    const now = performance.now();
    this.#apply(this.#table.expire(now));
    if (this.#schedule.takeAnnouncement(now) && !this.#announcement.isEmpty) {
      void this.#links?.respond(this.#announcement.everything());
    }
    if (this.#schedule.takeAnswer(now)) this.#giveAnswers();
    if (this.#schedule.takeQuery(now)) this.#ask(now);
    // Packets that arrived while this timer was late are read first: two more rounds of the event loop.
    if (this.#schedule.takeSearched(now)) setImmediate(() => setImmediate(() => void this.#declareSearched()));
    this.#sleep();
  }

  #sleep(): void {
    clearTimeout(this.#timer);
    const next = Math.min(this.#schedule?.next() ?? Number.POSITIVE_INFINITY, this.#table.nextExpiry());
    const delay = Math.min(Math.max(next - performance.now(), 1), 60_000);
    this.#timer = setTimeout(() => this.#turn(), delay);
  }

  #ask(now: number): void {
    // Our own names are left out, so that another process with the same names answers.
    const known = this.#table
      .knownPointers(now)
      .filter(({ data }) => typeof data !== 'string' || !this.#isOwnName(labelOf(data) ?? ''))
      .slice(0, this.#searched ? KNOWN_ANSWERS_MAX : KNOWN_IN_SEARCH_MAX);
    const details = this.#table.unresolved().slice(0, UNRESOLVED_MAX);
    const questions = details.flatMap((label) => [{ name: `${label}.${SERVICE_TYPE}`, type: 'SRV' }]);
    this.#links?.query([{ name: SERVICE_TYPE, type: 'PTR' }, ...questions], known);
  }

  #onQuery(query: HeardQuery): void {
    const now = performance.now();
    const { questions, known, from, isContinued } = query;
    const schedule = this.#schedule;
    if (schedule === undefined || this.#isStopping() || !query.link.isOurs || !this.#packets.take(now)) return;
    if (questions.length === 0) {
      this.#onMoreKnown(query, now);
      return;
    }
    const isOfOurType = questions.some(({ name }) => name.toLowerCase() === SERVICE_TYPE);
    if (isOfOurType && this.#knowsAll(known, now)) schedule.heardQuery(now);
    const reply = this.#announcement.answer(questions, known);
    if (reply === undefined) return;
    if (from.port !== MDNS_PORT) {
      if (this.#legacy.take(now)) this.#links?.respondTo(query, questions, legacyReply(reply));
      return;
    }
    this.#asked.push(query);
    schedule.answer(now, isContinued);
    this.#sleep();
  }

  /** More known answers of a query (RFC 6762 §7.2). */
  #onMoreKnown({ known, from, link }: HeardQuery, now: number): void {
    this.#asked = this.#asked.map((asked) =>
      asked.from.address === from.address && isSameLink(asked.link, link) && asked.known.length < KNOWN_ANSWERS_MAX
        ? { ...asked, known: [...asked.known, ...known] }
        : asked,
    );
    if (!this.#knowsAll(known, now)) this.#schedule?.missedSomething(now);
  }

  /** Whether the responses to the query of another node include everything that our own query would bring (RFC 6762 §7.3). */
  #knowsAll(known: readonly DnsRecord[], now: number): boolean {
    const ours = new Set(this.#table.knownPointers(now).map(keyOfRecord));
    return known.every((record) => record.name.toLowerCase() !== SERVICE_TYPE || ours.has(keyOfRecord(record)));
  }

  /** Answers all pending queries of a link with one packet. */
  #giveAnswers(): void {
    const asked = this.#asked;
    this.#asked = [];
    for (const { link } of asked.filter(
      (query, at) => at === asked.findIndex((other) => isSameLink(other.link, query.link)),
    )) {
      const replies = asked
        .filter((query) => isSameLink(query.link, link))
        .flatMap(({ questions, known }) => this.#announcement.answer(questions, known) ?? []);
      const answers = unique(replies.flatMap((reply) => reply.answers));
      const additionals = unique(replies.flatMap((reply) => reply.additionals));
      const said = new Set(answers.map(keyOfRecord));
      const rest = additionals.filter((record) => !said.has(keyOfRecord(record)));
      if (answers.length > 0) void this.#links?.respond({ answers, additionals: rest }, link);
    }
  }

  #onResponse(records: readonly DnsRecord[], link: MdnsLink): void {
    const now = performance.now();
    if (this.#isStopping() || !this.#packets.take(now)) return;
    if (!link.isOurs) {
      this.#stranded.hear(records, link, now);
      this.#tellStranded();
    }
    if (!link.isOurs || this.#schedule === undefined) return;
    // Another process has withdrawn our records, so everyone will drop them within a second (RFC 6762 §10.1): announce them again.
    if (this.#isOurGoodbye(records) && this.#again.take(now)) this.#schedule.announce(now);
    this.#apply(this.#table.take(records, now), link);
    this.#sleep();
  }

  /** Whether these records withdraw some of ours. */
  #isOurGoodbye(records: readonly DnsRecord[]): boolean {
    const taken = records.filter(({ ttl }) => ttl === 0).map(keyOfRecord);
    return (
      taken.length > 0 && this.#announcement.everything().answers.some((record) => taken.includes(keyOfRecord(record)))
    );
  }

  /** During the first search the node may still move there. */
  #tellStranded(): void {
    if (this.#searched) for (const node of this.#stranded.takeNews()) this.#options.onStranded?.(node);
  }

  #apply(changes: TableChanges, link?: MdnsLink): void {
    let isChanged = false;
    for (const service of changes.gone) {
      const node = this.#nodes.get(service.instance);
      if (!this.#nodes.delete(service.instance) || node === undefined) continue;
      isChanged = true;
      this.#options.onGone?.(node);
    }
    for (const service of changes.found) {
      const node = this.#nodeOf(service);
      if (node === undefined) {
        if (link !== undefined && this.#endpointOf(service) === undefined) this.#stranded.add(service, link.name);
        continue;
      }
      isChanged = true;
      this.#nodes.set(service.instance, node);
      this.#options.onFound?.(node);
    }
    this.#tellStranded();
    if (isChanged) this.#report();
  }

  #replaceAnnouncement(endpoints: AnnouncedEndpoints): void {
    this.#announcement = new Announcement(this.#options, endpoints);
    for (const endpoint of Object.values(endpoints)) this.#ownEndpoints.add(keyOfEndpoint(endpoint));
  }

  #isOwnName(label: string): boolean {
    return ownerOf(label, this.#options.clusterName, [])?.nodeId === this.#options.nodeId;
  }

  #nodeOf(service: FoundService): FoundNode | undefined {
    const owner = ownerOf(service.instance, this.#options.clusterName, service.text);
    const endpoint = this.#endpointOf(service);
    if (owner === undefined || endpoint === undefined) return undefined;
    const isOurs = owner.nodeId === this.#options.nodeId && this.#ownEndpoints.has(keyOfEndpoint(endpoint));
    return isOurs ? undefined : { ...owner, endpoint };
  }

  /** The address to join: one of our own IP version, or a host name. */
  #endpointOf({ endpoint, ipv4, ipv6, port }: FoundService): Endpoint | undefined {
    if (isIP(endpoint.host) === 0) return endpoint;
    const [host] = isIP(this.#on.address) === 6 ? ipv6 : ipv4;
    return host === undefined ? undefined : { host, port };
  }

  async #declareSearched(): Promise<void> {
    const stranded = this.#nodes.size === 0 && !this.#searched ? this.#stranded.takeNews() : [];
    for (const { reachedFrom } of stranded)
      if (reachedFrom !== undefined && (await this.#options.goTo?.(reachedFrom)) === true) return;
    if (this.#isStopping()) return;
    this.#searched = true;
    for (const node of stranded) this.#options.onStranded?.(node);
    this.#tellStranded();
    this.#report();
  }

  #report(): void {
    const gossip = this.nodes().flatMap(({ kind, endpoint }) => (kind === 'serf' ? [endpoint] : []));
    this.#options.onDiscovered?.({ gossip, searched: this.#searched });
  }

  #warn(text: string): void {
    if (this.#warned.has(text) || this.#warned.size >= WARNINGS_MAX) return;
    this.#warned.add(text);
    this.#options.onWarning?.(text);
  }
}

function tableFor({ address: own }: MdnsInterface): ServiceTable {
  const onLoopback = isLoopback(own);
  // Loopback addresses from another machine would mean this one, and link-local ones need a zone.
  return new ServiceTable((address) => onLoopback || isRoutable(address));
}

function isSameLink(a: MdnsLink, b: MdnsLink): boolean {
  return keyOfLink(a) === keyOfLink(b);
}

function keyOfEndpoint({ host, port }: Endpoint): string {
  return `${host.toLowerCase()} ${port}`;
}

function unique(records: readonly DnsRecord[]): DnsRecord[] {
  return [...new Map(records.map((record) => [keyOfRecord(record), record])).values()];
}
