/**
 * Finds a cluster's nodes through mDNS and announces this node. Several nodes can run on one machine.
 *
 * A node has one address, and is announced only on links where peers can reach that address without a router. This is
 * usually one interface, with both IPv4 and IPv6. Without `--interface`, the node also queries all other interfaces,
 * but does not join the nodes that it finds there, because gossip requires that all members can reach each other.
 * Instead, its queries offer to move, and nodes that see each other move to one shared network (`network-choice.ts`).
 * A node that may not move reports the nodes on other interfaces, along with the local address that could reach them.
 */
import type { ReportFailure } from '../../model/node/contained-failures.ts';
import { isIP } from 'node:net';
import type { Random } from '../../base/random.ts';
import { type Endpoint, isLoopback, isRoutable } from '../../model/endpoint.ts';
import type { Discovered } from '../../api/node-handle.ts';
import { type AnnouncedEndpoints, Announcement, legacyReply } from './announcement.ts';
import { keyOfLink, type MdnsInterface, type MdnsLink, type InterfaceScope } from './links.ts';
import { type LinkChange, MdnsLinks } from './mdns-links.ts';
import type { ReceivedQuery } from './mdns-socket.ts';
import { RateLimit } from './rate-limit.ts';
import {
  announcedClusterId,
  type DnsRecord,
  instanceLabel,
  keyOfRecord,
  labelOf,
  parseInstanceLabel,
  SERVICE_TYPE,
  type ServiceKind,
} from './records.ts';
import { Schedule } from './schedule.ts';
import { chooseNetwork } from './network-choice.ts';
import { type DiscoveredPeer, OtherNetworks, type StrandedNode } from './other-networks.ts';
import { type FoundService, ServiceTable, type TableChanges } from './service-table.ts';

interface FoundNode {
  readonly kind: ServiceKind;
  readonly nodeId: string;
  readonly endpoint: Endpoint;
}

export interface DiscoveryOptions {
  readonly interface: MdnsInterface;
  /** The interfaces to listen on. By default, only the interface that has the node's address is used. */
  readonly reach?: InterfaceScope;
  readonly clusterName: string;
  readonly nodeId: string;
  readonly random: Random;
  /**
   * Called with all discovered nodes after every change, and at the end of the first search. This node is never
   * included, but a different process with the same node ID is. The argument is meant to be passed to
   * `NodeHandle.discovered`.
   */
  readonly onDiscovered?: (discovered: Discovered) => void;
  /** Returns the other local addresses that the node may currently move to. By default, there are none. */
  readonly alternatives?: () => readonly string[];
  /**
   * Moves the node to the given local address, which can reach its cluster, by calling `moveTo`. Resolves with false if
   * the node does not move.
   */
  readonly goTo?: (address: string) => Promise<boolean>;
  /** Called when a node of this cluster is found but cannot be joined, once per node and interface. */
  readonly onStranded?: (node: StrandedNode) => void;
  /** Called with a log message when the interface is recreated with the same address. */
  readonly onNote?: (text: string) => void;
  /** Called with a warning to log, once per distinct message. */
  readonly onWarning?: (text: string) => void;
  readonly reportFailure?: ReportFailure;
}

export interface DiscoveryStats {
  readonly found: number;
  readonly dropped: Readonly<Record<string, number>>;
}

const MDNS_PORT = 5353;
/**
 * The maximum number of known answers in a query during the first search. It is small so that the query fits in one
 * packet and responders do not wait for more.
 */
const KNOWN_IN_SEARCH_MAX = 10;
/**
 * The maximum number of known answers in later queries, enough to fill forty packets. Responders resend any records
 * beyond this limit, which is harmless.
 */
const KNOWN_ANSWERS_MAX = 400;
/** The maximum number of instances whose SRV record is requested in a single query. */
const UNRESOLVED_MAX = 8;
/** The maximum number of packets handled per second. A higher rate indicates an attack. */
const PACKETS_PER_SECOND_MAX = 1000;
const LEGACY_REPLIES_PER_SECOND_MAX = 20;
const WARNINGS_MAX = 20;
/**
 * The maximum number of re-announcements per second when another process sends goodbye packets for this node's records.
 */
const REPEATS_PER_SECOND_MAX = 2;
/** The time for offers and answers to arrive on all links before a network is chosen. */
const CHOICE_DELAY_MS = 500;
/** The longest first search while nodes that have offered to move to this node's network have not arrived. */
const ARRIVAL_MS = 5_000;

export class Discovery implements AsyncDisposable {
  readonly #options: DiscoveryOptions;
  /** The current interface. */
  #on: MdnsInterface;
  #table: ServiceTable;
  /** The records of another process with this node's ID. In `#table`, they and this node's own replace each other. */
  #namesakes: ServiceTable;
  readonly #nodes: Map<string, FoundNode> = new Map();
  /**
   * All endpoints that this process has ever announced. Other hosts on the link keep old endpoints in their caches for
   * a while.
   */
  readonly #ownEndpoints: Set<string> = new Set();
  readonly #warned: Set<string> = new Set();
  readonly #packets: RateLimit = new RateLimit(PACKETS_PER_SECOND_MAX);
  readonly #legacy: RateLimit = new RateLimit(LEGACY_REPLIES_PER_SECOND_MAX);
  readonly #reannouncements: RateLimit = new RateLimit(REPEATS_PER_SECOND_MAX);
  #others: OtherNetworks;
  /** Pending queries from other hosts, which are answered together. */
  #pendingQueries: ReceivedQuery[] = [];
  #announcement: Announcement;
  #endpoints: AnnouncedEndpoints = {};
  #clusterId: string | undefined;
  #schedule: Schedule | undefined;
  #links: MdnsLinks | undefined;
  #timer: NodeJS.Timeout | undefined;
  #searched = false;
  #searchStartedAt = 0;
  #chooseAt = Number.POSITIVE_INFINITY;
  #isOffering = false;
  #isMoving = false;
  #stopping: Promise<void> | undefined;

  constructor(options: DiscoveryOptions) {
    this.#options = options;
    this.#others = new OtherNetworks(options);
    this.#on = options.interface;
    this.#announcement = new Announcement(options, {});
    this.#table = tableFor(options.interface);
    this.#namesakes = tableFor(options.interface);
  }

  /**
   * Starts querying and responding, or waits for an interface that has the node's address. Rejects with
   * `DiscoveryError` if mDNS is unavailable.
   */
  async start(): Promise<void> {
    this.#links = await this.#open(this.#on);
    this.#startSearch();
  }

  /**
   * Switches to a different local address. This withdraws the records on the old link, forgets the nodes found there,
   * and starts a new search. If mDNS is unavailable at the new address, it rejects with `DiscoveryError` without
   * changing anything.
   */
  async moveTo(on: MdnsInterface, endpoints: AnnouncedEndpoints): Promise<void> {
    if (this.#stopping !== undefined) return;
    const links = this.#links === undefined ? undefined : await this.#open(on);
    // `stop` may have been called in the meantime.
    if (this.#isStopping()) return await links?.close();
    const left = this.#links;
    const before = this.#announcement;
    this.#links = links;
    this.#on = on;
    this.#schedule = undefined;
    this.#searched = false;
    this.#isMoving = false;
    this.#chooseAt = Number.POSITIVE_INFINITY;
    this.#others = new OtherNetworks(this.#options);
    this.#pendingQueries = [];
    this.#replaceAnnouncement(endpoints);
    const gone = this.#table.found();
    this.#table = tableFor(on);
    this.#namesakes = tableFor(on);
    this.#apply({ found: [], gone });
    // Send the goodbye first. If the link is unchanged, a later goodbye would withdraw the new announcement.
    if (!before.isEmpty) await left?.respond(before.goodbye());
    if (links !== undefined && !this.#isStopping()) this.#startSearch();
    await left?.close();
  }

  /** Replaces the announced endpoints. It can be called before `start`, and more than once. */
  announce(endpoints: AnnouncedEndpoints): void {
    const before = this.#announcement;
    this.#replaceAnnouncement(endpoints);
    if (this.#schedule === undefined || this.#stopping !== undefined) return;
    const goodbye = before.goodbyeBefore(this.#announcement);
    if (goodbye.answers.length > 0) void this.#links?.respond(goodbye);
    this.#schedule.announce(performance.now());
    this.#turn();
  }

  /** Announces the node's cluster, so that nodes that cannot join this one still know that a cluster is running. */
  setClusterId(clusterId: string | undefined): void {
    if (clusterId === this.#clusterId) return;
    this.#clusterId = clusterId;
    this.announce(this.#endpoints);
  }

  /** Returns the gossip addresses of the other nodes with the same cluster name, including those on other networks. */
  peers(): DiscoveredPeer[] {
    const now = performance.now();
    const { nodeId } = this.#options;
    this.#namesakes.expire(now);
    const namesakes = this.#namesakes.found().flatMap((service) => {
      const node = this.#nodeOf(service);
      if (node?.kind !== 'serf' || node.nodeId !== nodeId) return [];
      const { instance, text } = service;
      const silentMs = now - this.#namesakes.heardAt(service);
      return {
        nodeId,
        instance,
        endpoint: node.endpoint,
        clusterId: announcedClusterId(text),
        silentMs,
        isStranded: false,
      };
    });
    return [...this.#others.peers(this.#table, (service) => this.#endpointOf(service), now), ...namesakes];
  }

  /** Queries the peers' records again, to find out whether they are still running, and in which cluster (RFC 6762 §10.4). */
  confirm(peers: readonly DiscoveredPeer[]): void {
    if (this.#isStopping()) return;
    // A question names its node, so it is sent only where that node was found.
    for (const name of new Set(peers.map(({ on }) => on))) {
      const there = peers.filter(({ on }) => on === name);
      const questions = there.map(({ instance }) => ({ name: `${instance}.${SERVICE_TYPE}`, type: 'ANY' }));
      for (let at = 0; at < questions.length; at += UNRESOLVED_MAX)
        this.#links?.queryOn(name, questions.slice(at, at + UNRESOLVED_MAX));
    }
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
      onQuery: (query: ReceivedQuery): void => {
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
    // `AddressWatch` reports address changes.
    if (kind === 'renewed') this.#options.onNote?.(`interface ${name} was recreated: restarting discovery`);
    if (kind !== 'left') this.#startSearch();
  }

  #isStopping(): boolean {
    return this.#stopping !== undefined;
  }

  /** Starts searching and announcing, provided that a link has the node's address. */
  #startSearch(): void {
    if (this.#links?.isOpen !== true) {
      this.#warn(`no interface has the address ${this.#on.address} yet: mDNS discovery will start once it is assigned`);
      return;
    }
    this.#searchStartedAt = performance.now();
    this.#schedule = new Schedule(this.#options.random, this.#searchStartedAt);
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
    if (this.#schedule.takeAnswer(now)) this.#sendAnswers();
    if (this.#schedule.takeQuery(now, this.#isAlone())) this.#sendQuery(now);
    if (this.#schedule.takeSearched(now) || now >= this.#chooseAt) {
      this.#chooseAt = Number.POSITIVE_INFINITY;
      const report = (error: unknown): void => this.#options.reportFailure?.(error, 'choosing a network');
      // Wait two more event loop iterations, so that packets that arrived while this timer was delayed are read first.
      setImmediate(() => setImmediate(() => void this.#chooseNetwork().catch(report)));
    }
    this.#sleep();
  }

  /** Returns whether the node is on a network, but has not found a peer on another machine. */
  #isAlone(): boolean {
    for (const { endpoint } of this.#nodes.values()) if (endpoint.host !== this.#on.address) return false;
    return !isLoopback(this.#on.address);
  }

  #sleep(): void {
    clearTimeout(this.#timer);
    const next = Math.min(this.#schedule?.next() ?? Number.POSITIVE_INFINITY, this.#table.nextExpiry(), this.#chooseAt);
    const delay = Math.min(Math.max(next - performance.now(), 1), 60_000);
    this.#timer = setTimeout(() => this.#turn(), delay);
  }

  #sendQuery(now: number): void {
    // Leave this node's own names out of the known answers, so that any other process that uses the same names will
    // respond.
    const knownOn = (link: MdnsLink): DnsRecord[] =>
      (link.isOurs ? this.#table.knownPointers(now, keyOfLink(link)) : this.#others.knownPointers(link, now))
        .filter(({ data }) => typeof data !== 'string' || !this.#isOwnName(labelOf(data) ?? ''))
        .slice(0, this.#searched ? KNOWN_ANSWERS_MAX : KNOWN_IN_SEARCH_MAX);
    const details = this.#table.unresolved().slice(0, UNRESOLVED_MAX);
    const questions = details.flatMap((label) => [{ name: `${label}.${SERVICE_TYPE}`, type: 'SRV' }]);
    const { clusterName, nodeId } = this.#options;
    const alternatives = this.#options.alternatives?.() ?? [];
    this.#isOffering = alternatives.length > 0;
    const offer = this.#isOffering
      ? { clusterName, nodeId, addresses: [this.#on.address, ...alternatives] }
      : undefined;
    this.#links?.query([{ name: SERVICE_TYPE, type: 'PTR' }, ...questions], knownOn, offer);
    if (this.#isOffering && this.#searched) this.#chooseAt = Math.min(this.#chooseAt, now + CHOICE_DELAY_MS);
  }

  #onQuery(query: ReceivedQuery): void {
    const now = performance.now();
    const { questions, known, from, isContinued } = query;
    const schedule = this.#schedule;
    if (schedule === undefined || this.#isStopping() || !this.#packets.take(now)) return;
    if (this.#others.hearOffer(query, now)) this.#onNewcomer(now);
    if (!query.link.isOurs) return;
    if (questions.length === 0) {
      this.#onMoreKnown(query, now);
      return;
    }
    const isOfOurType = questions.some(({ name }) => name.toLowerCase() === SERVICE_TYPE);
    if (isOfOurType && !this.#isOffering && this.#knowsAll(known, now)) schedule.onDuplicateQuery(now);
    const reply = this.#announcement.answer(questions, known);
    if (reply === undefined) return;
    if (from.port !== MDNS_PORT) {
      if (this.#legacy.take(now)) this.#links?.respondTo(query, questions, legacyReply(reply));
      return;
    }
    this.#pendingQueries.push(query);
    schedule.answer(now, isContinued);
    this.#sleep();
  }

  /** Handles a packet that continues the known-answer list of a query (RFC 6762 §7.2). */
  #onMoreKnown({ known, from, link }: ReceivedQuery, now: number): void {
    this.#pendingQueries = this.#pendingQueries.map((asked) =>
      asked.from.address === from.address && isSameLink(asked.link, link) && asked.known.length < KNOWN_ANSWERS_MAX
        ? { ...asked, known: [...asked.known, ...known] }
        : asked,
    );
    if (!this.#knowsAll(known, now)) this.#schedule?.scheduleCatchUpQuery(now);
  }

  /**
   * Returns whether the responses to another node's query will include everything that our own query would return (RFC
   * 6762 §7.3).
   */
  #knowsAll(known: readonly DnsRecord[], now: number): boolean {
    const ours = new Set(this.#table.knownPointers(now).map(keyOfRecord));
    return known.every((record) => record.name.toLowerCase() !== SERVICE_TYPE || ours.has(keyOfRecord(record)));
  }

  /** Answers all pending queries, with one packet per link. */
  #sendAnswers(): void {
    const asked = this.#pendingQueries;
    this.#pendingQueries = [];
    for (const { link } of asked.filter(
      (query, at) => at === asked.findIndex((other) => isSameLink(other.link, query.link)),
    )) {
      const replies = asked
        .filter((query) => isSameLink(query.link, link))
        .flatMap(({ questions, known }) => this.#announcement.answer(questions, known) ?? []);
      const answers = unique(replies.flatMap((reply) => reply.answers));
      const additionals = unique(replies.flatMap((reply) => reply.additionals));
      const answerKeys = new Set(answers.map(keyOfRecord));
      const rest = additionals.filter((record) => !answerKeys.has(keyOfRecord(record)));
      if (answers.length > 0) void this.#links?.respond({ answers, additionals: rest }, link);
    }
  }

  #onResponse(records: readonly DnsRecord[], link: MdnsLink): void {
    const now = performance.now();
    if (this.#isStopping() || !this.#packets.take(now)) return;
    if (!link.isOurs) {
      if (this.#others.hear(records, link, now)) this.#onNewcomer(now);
      this.#reportStranded();
    }
    if (!link.isOurs || this.#schedule === undefined) return;
    // Another process has withdrawn our records, so all caches will drop them within a second (RFC 6762 §10.1).
    // Announce them again.
    if (this.#withdrawsOurRecords(records) && this.#reannouncements.take(now)) this.#schedule.announce(now);
    if (this.#isFromNamesake(records)) this.#namesakes.take(records, now);
    this.#apply(this.#table.take(records, now, keyOfLink(link)), link);
    this.#sleep();
  }

  /** Returns whether these records give this node's name to a gossip endpoint that it does not announce. */
  #isFromNamesake(records: readonly DnsRecord[]): boolean {
    const own = instanceLabel(this.#options, 'serf');
    const service = records.find(({ type, name }) => type === 'SRV' && labelOf(name) === own);
    if (service === undefined) return false;
    return !this.#announcement.everything().additionals.map(keyOfRecord).includes(keyOfRecord(service));
  }

  /** Returns whether these records withdraw any of ours. */
  #withdrawsOurRecords(records: readonly DnsRecord[]): boolean {
    const taken = records.filter(({ ttl }) => ttl === 0).map(keyOfRecord);
    return (
      taken.length > 0 && this.#announcement.everything().answers.some((record) => taken.includes(keyOfRecord(record)))
    );
  }

  /** Reports unreachable nodes, but not during the first search, when this node may still move to their interface. */
  #reportStranded(): void {
    if (this.#searched) for (const node of this.#others.takeNewNodes()) this.#options.onStranded?.(node);
  }

  #apply(changes: TableChanges, link?: MdnsLink): void {
    let isChanged = false;
    for (const service of changes.gone) if (this.#nodes.delete(service.instance)) isChanged = true;
    for (const service of changes.found) {
      const node = this.#nodeOf(service);
      if (node === undefined) {
        if (link !== undefined && this.#endpointOf(service) === undefined) this.#others.add(service, link.name);
        continue;
      }
      isChanged = true;
      this.#nodes.set(service.instance, node);
    }
    this.#reportStranded();
    if (isChanged) this.#report();
  }

  #replaceAnnouncement(endpoints: AnnouncedEndpoints): void {
    const { clusterName, nodeId } = this.#options;
    this.#endpoints = endpoints;
    this.#announcement = new Announcement({ clusterName, nodeId, clusterId: this.#clusterId }, endpoints);
    for (const endpoint of Object.values(endpoints)) this.#ownEndpoints.add(keyOfEndpoint(endpoint));
  }

  #isOwnName(label: string): boolean {
    return parseInstanceLabel(label, this.#options.clusterName, [])?.nodeId === this.#options.nodeId;
  }

  #nodeOf(service: FoundService): FoundNode | undefined {
    const owner = parseInstanceLabel(service.instance, this.#options.clusterName, service.text);
    const endpoint = this.#endpointOf(service);
    if (owner === undefined || endpoint === undefined) return undefined;
    const isOurs = owner.nodeId === this.#options.nodeId && this.#ownEndpoints.has(keyOfEndpoint(endpoint));
    return isOurs ? undefined : { ...owner, endpoint };
  }

  /** Returns the endpoint to join, which is either a host name or an address of this node's IP version. */
  #endpointOf({ endpoint, ipv4, ipv6, port }: FoundService): Endpoint | undefined {
    if (isIP(endpoint.host) === 0) return endpoint;
    const [host] = isIP(this.#on.address) === 6 ? ipv6 : ipv4;
    return host === undefined ? undefined : { host, port };
  }

  /** Makes sure that a node that has just appeared sees this node's offer before either chooses a network. */
  #onNewcomer(now: number): void {
    if (!this.#searched) return;
    if (this.#isOffering) this.#schedule?.querySoon(now);
    this.#chooseAt = Math.min(this.#chooseAt, now + CHOICE_DELAY_MS);
    this.#sleep();
  }

  /** Moves the node if its peers are on another network. Otherwise, it ends the first search. */
  async #chooseNetwork(): Promise<void> {
    if (this.#isMoving || this.#isStopping()) return;
    const { nodeId, goTo } = this.#options;
    const current = this.#on.address;
    const now = performance.now();
    const alternatives = this.#others.isEmpty ? [] : (this.#options.alternatives?.() ?? []);
    const isRelevant = alternatives.length > 0 || !(this.#searched || this.#others.isEmpty);
    const sightings = isRelevant ? this.#others.sightings(this.#on, this.#table, now) : [];
    const chosen = chooseNetwork({ nodeId, current, alternatives }, sightings);
    if (chosen !== current && goTo !== undefined) {
      this.#isMoving = true;
      const hasMoved = await goTo(chosen).finally(() => {
        this.#isMoving = false;
      });
      if (hasMoved) return;
    }
    if (this.#searched || this.#isStopping()) return;
    const peers = sightings.filter(({ network }) => network === current);
    const residents = new Set(peers.filter(({ isResident }) => isResident).map((peer) => peer.nodeId));
    // A node that is about to move here may bring a cluster with it.
    if (peers.some((peer) => !residents.has(peer.nodeId)) && now < this.#searchStartedAt + ARRIVAL_MS) {
      this.#chooseAt = now + CHOICE_DELAY_MS;
      this.#sleep();
      return;
    }
    this.#searched = true;
    this.#reportStranded();
    this.#report();
  }

  #report(): void {
    const gossip = [...this.#nodes.values()].flatMap(({ kind, endpoint }) => (kind === 'serf' ? [endpoint] : []));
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
  // A loopback address announced by another machine would refer to this one, and link-local addresses require a zone.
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
